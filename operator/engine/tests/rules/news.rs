//! Which notifications the planner's writes trigger.

use std::sync::Arc;

use belay_api::{
    annotations::AnnotationKey,
    rollback::{Driver, InitiatorType::User},
};
use belay_engine::{
    Timestamp,
    driver::State,
    judge::Availability,
    migration::JobState,
    notification::{Event, Kind, news::Subject},
    observed::{Fact, SourceAnswer},
};
use rstest::rstest;
use serde_json::{from_value, json};

use crate::case::{Case, DAY, Fate, HOUR, at};

/// Runs one reconcile, and collects the notification events for its writes.
fn reconcile(case: &mut Case, events: &mut Vec<Event>) -> bool {
    let before = case.observed.clone();
    let (plan, moved) = case.reconcile();
    let after = &case.observed;
    let subject = Subject {
        namespace: "shop",
        target: "web",
        releases: &after.releases.value().unwrap().iter().map(|one| &**one).collect::<Vec<_>>(),
        rollbacks: &after.rollbacks.value().unwrap().iter().collect::<Vec<_>>(),
        prefix: &case.settings.prefix,
        now: at(case.now),
    };
    for new in subject.releases {
        let old = before
            .releases
            .value()
            .unwrap()
            .iter()
            .find(|old| old.metadata.name == new.metadata.name);
        events.extend(old.into_iter().flat_map(|old| subject.release_written(old, new)));
    }
    for new in subject.rollbacks {
        let old = before
            .rollbacks
            .value()
            .unwrap()
            .iter()
            .find(|old| old.metadata.name == new.metadata.name);
        events.extend(old.and_then(|old| subject.rollback_written(old, new)));
    }
    for (old, new) in before.automation.policies.iter().zip(&after.automation.policies) {
        events.extend(subject.policy_written(old, new));
    }
    let [old, new] =
        [&before, after].map(|observed| Some(&observed.target.value()?.as_ref()?.status));
    events.extend(new.into_iter().flat_map(|new| subject.target_written(old, new, &plan.messages)));
    moved
}

pub(crate) fn news(case: &mut Case, seconds: i64) -> Vec<Event> {
    let (end, mut events) = (case.now + seconds, Vec::new());
    loop {
        assert!((0..60).any(|_| !reconcile(case, &mut events)), "the plan never comes to rest");
        let wake = case.plan().wake.map(Timestamp::as_second).filter(|wake| *wake <= end);
        case.now = wake.map_or(end, |wake| wake.max(case.now + 1));
        if wake.is_none() {
            return events;
        }
    }
}

pub(crate) fn brief(events: &[Event]) -> Vec<String> {
    let line = |event: &Event| {
        let [from, to] = [&event.from, &event.to].map(|tag| tag.as_deref().unwrap_or("-"));
        format!("{:?} {from} {to}", event.kind)
    };
    events.iter().map(line).collect()
}

fn fail(case: &mut Case, tag: &str) -> Vec<Event> {
    case.fate = Fate::Hangs;
    case.publish(tag);
    assert_eq!(news(case, 599), []);
    case.fate = Fate::Succeeds;
    news(case, DAY)
}

#[test]
fn adopting_is_no_news_and_an_update_is_told_once() {
    let mut case = Case::bare("1.0.0");
    assert_eq!(news(&mut case, HOUR), []);
    case.publish("v1.1.0");
    assert_eq!(brief(&news(&mut case, DAY)), ["Succeeded v1.0.0 v1.1.0"]);
}

#[rstest]
#[case::a_repair(crate::case::image("1.0.0"))]
#[case::another_registry("mirror.example/acme/web:1.1.0".to_owned())]
fn a_version_that_runs_again_is_no_update(#[case] written: String) {
    let mut case = Case::moved(DAY, Some(DAY));
    case.write("helm", false, &written);
    let events = news(&mut case, DAY);
    assert!(case.live().ends_with("web:1.1.0"), "{}", case.live());
    assert!(events.iter().all(|event| event.kind != Kind::Succeeded), "{events:?}");
}

#[test]
fn a_hold_is_told_when_it_begins_and_ends_and_not_in_between() {
    let mut case = Case::new();
    assert_eq!(news(&mut case, HOUR), []);
    case.annotate(AnnotationKey::Hold, "true");
    let record = r#"{"hold":"true","by":"alice","time":"2026-01-02T00:00:00Z","reason":"audit"}"#;
    case.annotate(AnnotationKey::HeldBy, record);
    let events = news(&mut case, HOUR);
    assert_eq!(brief(&events), ["Held 1.0.0 -"]);
    assert_eq!(events[0].cause.as_deref(), Some("updates are held by alice: audit"));
    case.annotate(AnnotationKey::Bake, "soon");
    assert_eq!(brief(&news(&mut case, HOUR)), ["Stalled 1.0.0 1.0.0"]);
    case.strip(AnnotationKey::Bake);
    assert_eq!(brief(&news(&mut case, HOUR)), ["Resumed 1.0.0 1.0.0"]);
    case.strip(AnnotationKey::Hold);
    assert_eq!(brief(&news(&mut case, HOUR)), ["Unheld 1.0.0 -"]);
}

#[test]
fn a_failure_is_told_with_its_block_and_its_rollback() {
    let mut case = Case::new();
    let events = fail(&mut case, "v1.1.0");
    assert_eq!(
        brief(&events),
        ["Failed v1.0.0 v1.1.0", "Blocked v1.0.0 v1.1.0", "RolledBack v1.1.0 v1.0.0"]
    );
    assert_eq!(events[0].reason, "DeadlineExceeded");
    assert!(events.iter().all(|event| event.cause.is_some()), "{events:?}");
    assert!(events[2].cause.as_ref().unwrap().starts_with("v1.1.0 failed: "));
    assert_eq!(events[1].cause, events[0].cause);
    assert_eq!(events[1].next, "kubectl release history web -n shop");
    case.annotate(AnnotationKey::Allow, "v1.1.0");
    assert_eq!(brief(&news(&mut case, DAY)), ["Succeeded v1.0.0 v1.1.0"]);
}

#[test]
fn a_failure_that_stays_in_place_stalls() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::OnFailure, "stop");
    let events = fail(&mut case, "v1.1.0");
    let kinds: Vec<_> = events.iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [Kind::Failed, Kind::Blocked, Kind::Stalled]);
    assert_eq!(
        (&*events[2].reason, &*events[2].next),
        ("Broken", "kubectl release why web -n shop")
    );
}

#[test]
fn each_loss_of_availability_is_told_and_so_is_its_end() {
    let mut case = Case::moved(DAY, Some(DAY));
    for available in [false, true, false] {
        let since = Some(at(case.now));
        case.workload().rollout.availability = Some(Availability { available, since });
        let kind = if available { "Available" } else { "Unavailable" };
        assert_eq!(brief(&news(&mut case, HOUR)), [format!("{kind} v1.0.0 v1.1.0")]);
    }
}

#[test]
fn a_restore_from_a_backup_repeats_nothing() {
    let mut case = Case::new();
    fail(&mut case, "v1.1.0");
    while let Some(step) = case.plan().idle_step {
        case.act(&step);
    }
    case.releases().iter_mut().for_each(|one| Arc::make_mut(one).status = None);
    case.rollbacks().iter_mut().for_each(|one| one.status = None);
    assert_eq!(news(&mut case, DAY), []);
    assert!(case.rollbacks()[0].status.is_some());
}

#[test]
fn a_pipelines_deployment_succeeds_when_it_ends() {
    let mut case = Case::pipeline(&["a"]);
    case.record("b", "deployment-start-time", &at(case.now).to_string());
    case.record("b", "active", "true");
    assert_eq!(news(&mut case, HOUR), []);
    case.record("b", "deployment-end-time", &at(case.now).to_string());
    assert_eq!(brief(&news(&mut case, HOUR)), ["Succeeded a b"]);
    case.record("a", "active", "true");
    assert_eq!(brief(&news(&mut case, HOUR)), ["Succeeded b a"]);
}

#[rstest]
#[case::succeeds(Driver::Github, State::Succeeded, &["RolledBack b a"])]
#[case::fails(Driver::Github, State::Failed, &["RollbackFailed b a"])]
#[case::deploys_nothing(Driver::Noop, State::Succeeded, &[])]
fn a_pipelines_rollback_is_told(
    #[case] driver: Driver,
    #[case] state: State,
    #[case] expected: &[&str],
) {
    let mut case = Case::pipeline(&["a", "b"]);
    case.outside.state = Some(state);
    case.request_rollback("back", "", User).driver = driver;
    assert_eq!(brief(&news(&mut case, HOUR)), expected);
}

#[test]
fn a_policy_without_a_way_back_stalls_a_pipelines_target() {
    let mut case = Case::pipeline(&["a"]);
    let policy = json!({
        "metadata": { "name": "web", "creationTimestamp": at(case.now) },
        "spec": {
            "targetName": "web", "enabled": true,
            "trigger": { "conditionType": "Healthy", "conditionStatus": "False" },
            "rollbackTemplate": { "spec": { "driver": "noop" } },
        },
    });
    case.observed.automation.policies.push(from_value(policy).unwrap());
    case.wait(1);
    case.judge("a", "Healthy", "False");
    assert_eq!(brief(&news(&mut case, DAY)), ["Stalled a -"]);
}

#[test]
fn each_failure_of_a_migration_is_told_with_its_error() {
    let mut case = Case::with_migration();
    for error in ["BackoffLimitExceeded", "DeadlineExceeded"] {
        assert!(news(&mut case, 10).iter().all(|event| event.kind == Kind::Resumed));
        case.jobs.end(JobState::Failed(error.to_owned()));
        let events = news(&mut case, HOUR);
        assert_eq!(brief(&events), ["Blocked v1.0.0 v1.1.0", "Stalled 1.0.0 1.0.0"]);
        assert!(events.iter().all(|one| one.cause.as_ref().unwrap().contains(error)), "{events:?}");
        case.strip(AnnotationKey::Allow);
        assert_eq!(news(&mut case, 10), []);
        case.annotate(AnnotationKey::Allow, "v1.1.0");
    }
}

#[rstest]
#[case::rollback(|case: &mut Case| _ = case.request_rollback("back", "", User), Kind::RolledBack)]
#[case::undo(|case: &mut Case| case.undo("v1.0.0"), Kind::Blocked)]
fn a_way_back_from_a_migrated_release_names_the_schema(
    #[case] go_back: fn(&mut Case),
    #[case] kind: Kind,
) {
    let mut case = Case::with_migration();
    case.work(10);
    case.jobs.end(JobState::Succeeded);
    case.work(200);
    go_back(&mut case);
    let events = news(&mut case, HOUR);
    let cause = events.iter().find(|one| one.kind == kind).and_then(|one| one.cause.as_ref());
    assert!(cause.unwrap().contains("v1.0.0 runs on the newer schema of v1.1.0"), "{events:?}");
}

#[test]
fn a_stall_is_told_without_its_advice_and_so_is_its_end() {
    let mut case = Case::new();
    case.write("kubectl-edit", false, &crate::case::image("1.0.1"));
    let events = news(&mut case, HOUR);
    assert_eq!(
        events[0].cause.as_deref(),
        Some("kubectl-edit changed the image to ghcr.io/acme/web:1.0.1")
    );
    case.annotate(AnnotationKey::Adopt, "kubectl-edit=ghcr.io/acme/web:1.0.1");
    let [end] = &news(&mut case, HOUR)[..] else { panic!("not one event") };
    assert_eq!((end.kind, &*end.reason, &end.cause), (Kind::Resumed, "ChangedByPerson", &None));
}

#[rstest]
#[case::failed(Fact::Unknown { why: "timeout".to_owned(), read: at(0) })]
#[case::throttled(Fact::known(SourceAnswer::Throttled { until: Timestamp::MAX }, at(0)))]
fn a_poll_without_an_answer_does_not_repeat_a_stall(#[case] poll: Fact<SourceAnswer>) {
    let mut case = Case::new();
    let not_found = Fact::known(SourceAnswer::NotFound, at(case.now));
    let mut events = Vec::new();
    for answer in [not_found.clone(), poll, not_found] {
        case.observed.source = answer;
        events.extend(news(&mut case, 60));
    }
    assert_eq!(events.iter().map(|event| event.kind).collect::<Vec<_>>(), [Kind::Stalled]);
}

#[test]
fn whoever_ran_helm_learns_how_to_go_back_on_purpose() {
    let mut case = Case::moved(DAY, Some(DAY));
    case.write("helm", false, &crate::case::image("1.0.0"));

    let events = news(&mut case, DAY);

    let told: Vec<_> = events.iter().map(|event| (event.kind, &*event.next)).collect();
    assert_eq!(told, [(Kind::Restored, "kubectl release rollback web -n shop")]);
}
