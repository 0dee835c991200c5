//! Which notifications the planner's writes trigger.

use std::sync::Arc;

use belay_api::{
    annotations::AnnotationKey,
    rollback::{Driver, InitiatorType::User},
    target::StalledReason,
};
use belay_engine::{
    Timestamp,
    advice::{Explanation, PUBLISH, Placeholders},
    driver::DeployState,
    migration::JobState,
    notification::{Event, EventKind},
    observed::{Fact, SourceAnswer},
};
use rstest::rstest;
use serde_json::{from_value, json};

use crate::{
    case::{Case, DAY, Fate, HOUR, at},
    events::{HELM_RELEASE, events_between},
};

/// Runs one reconcile, and collects the notification events for its writes.
fn reconcile(case: &mut Case, events: &mut Vec<Event>) -> bool {
    let before = case.observed.clone();
    let (plan, moved) = case.reconcile();
    events.extend(events_between(
        &before,
        &case.observed,
        "web",
        &plan,
        &case.settings,
        at(case.now),
    ));
    moved
}

pub(crate) fn news(case: &mut Case, seconds: i64) -> Vec<Event> {
    let end = case.now + seconds;
    let mut events = Vec::new();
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
    assert!(events.iter().all(|event| event.kind != EventKind::Succeeded), "{events:?}");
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
    assert_eq!(events[1].next, "kubectl release why web -n shop");
    case.annotate(AnnotationKey::Allow, "v1.1.0");
    assert_eq!(brief(&news(&mut case, DAY)), ["Succeeded v1.0.0 v1.1.0"]);
}

#[test]
fn a_failure_that_stays_in_place_stalls() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::OnFailure, "stop");
    let events = fail(&mut case, "v1.1.0");
    let kinds: Vec<_> = events.iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Failed, EventKind::Blocked, EventKind::Stalled]);
    assert_eq!(
        (&*events[2].reason, &*events[2].next),
        ("Broken", "kubectl release why web -n shop")
    );
}

#[test]
fn each_loss_of_availability_is_told_and_so_is_its_end() {
    let mut case = Case::moved(DAY, Some(DAY));
    for available in [false, true, false] {
        case.set_available(available);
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
    case.releases().iter_mut().for_each(|release| Arc::make_mut(release).status = None);
    case.rollbacks().iter_mut().for_each(|rollback| rollback.status = None);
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
#[case::succeeds(Driver::Github, DeployState::Succeeded, &["RolledBack b a"])]
#[case::fails(Driver::Github, DeployState::Failed, &["RollbackFailed b a"])]
#[case::deploys_nothing(Driver::Noop, DeployState::Succeeded, &[])]
fn a_pipelines_rollback_is_told(
    #[case] driver: Driver,
    #[case] state: DeployState,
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
        assert!(news(&mut case, 10).iter().all(|event| event.kind == EventKind::Resumed));
        case.jobs.end(JobState::Failed(error.to_owned()));
        let events = news(&mut case, HOUR);
        assert_eq!(brief(&events), ["Blocked v1.0.0 v1.1.0", "Stalled 1.0.0 1.0.0"]);
        assert!(
            events.iter().all(|event| event.cause.as_ref().unwrap().contains(error)),
            "{events:?}"
        );
        case.strip(AnnotationKey::Allow);
        assert_eq!(news(&mut case, 10), []);
        case.annotate(AnnotationKey::Allow, "v1.1.0");
    }
}

#[rstest]
#[case::rollback(|case: &mut Case| _ = case.request_rollback("back", "", User), EventKind::RolledBack)]
#[case::undo(|case: &mut Case| case.undo("v1.0.0"), EventKind::Blocked)]
fn a_way_back_from_a_migrated_release_names_the_schema(
    #[case] go_back: fn(&mut Case),
    #[case] kind: EventKind,
) {
    let mut case = Case::with_migration();
    case.work(10);
    case.jobs.end(JobState::Succeeded);
    case.work(200);
    go_back(&mut case);
    let events = news(&mut case, HOUR);
    let cause =
        events.iter().find(|event| event.kind == kind).and_then(|event| event.cause.as_ref());
    assert!(cause.unwrap().contains("v1.0.0 runs on the newer schema of v1.1.0"), "{events:?}");
}

#[test]
fn a_persons_change_is_announced_without_a_command_that_undoes_it() {
    let mut case = Case::new();
    case.write("kubectl-edit", false, &crate::case::image("1.0.1"));
    let events = news(&mut case, HOUR);
    assert_eq!(
        events[0].cause.as_deref(),
        Some("kubectl-edit changed the image to ghcr.io/acme/web:1.0.1")
    );
    assert_eq!(events[0].next, "kubectl release why web -n shop");

    case.annotate(AnnotationKey::Adopt, "kubectl-edit=ghcr.io/acme/web:1.0.1");
    let [end] = &news(&mut case, HOUR)[..] else { panic!("not one event") };
    assert_eq!(
        (end.kind, &*end.reason, &end.cause),
        (EventKind::Resumed, "ChangedByPerson", &None)
    );
}

#[rstest]
#[case::failed(Fact::Unknown { reason: "timeout".to_owned(), read: at(0) })]
#[case::throttled(Fact::known(SourceAnswer::Throttled { until: Timestamp::MAX }, at(0)))]
fn a_poll_without_an_answer_does_not_repeat_a_stall(#[case] poll: Fact<SourceAnswer>) {
    let mut case = Case::new();
    let not_found = Fact::known(SourceAnswer::NotFound, at(case.now));
    let mut events = Vec::new();
    for answer in [not_found.clone(), poll, not_found] {
        case.observed.source = answer;
        events.extend(news(&mut case, 60));
    }
    assert_eq!(events.iter().map(|event| event.kind).collect::<Vec<_>>(), [EventKind::Stalled]);
}

#[test]
fn whoever_ran_helm_learns_how_to_go_back_on_purpose() {
    let mut case = Case::moved(DAY, Some(DAY));
    case.write("helm", false, &crate::case::image("1.0.0"));

    let events = news(&mut case, DAY);

    let [event] = &events[..] else { panic!("{events:?}") };
    assert_eq!(
        (event.kind, &*event.next),
        (EventKind::Restored, "kubectl release history web -n shop")
    );
    assert!(event.advice.as_ref().unwrap().contains("`kubectl release rollback`"), "{event:?}");
}

fn from_helm(mut case: Case) -> Case {
    case.workload().annotations.insert(HELM_RELEASE.to_owned(), "web".to_owned());
    case
}

fn only(events: Vec<Event>, kind: EventKind) -> Event {
    let mut matching: Vec<_> = events.into_iter().filter(|event| event.kind == kind).collect();
    assert_eq!(matching.len(), 1, "{matching:?}");
    matching.remove(0)
}

#[rstest]
#[case::without_helm(Case::new(), "approve web -n shop v1.2.0")]
#[case::a_chart_may_have_a_hook(from_helm(Case::new()), "why web -n shop")]
#[case::belay_runs_the_migration(from_helm(Case::with_migration()), "approve web -n shop v1.2.0")]
fn an_approval_is_advised_only_if_it_can_skip_no_hook(#[case] mut case: Case, #[case] next: &str) {
    case.annotate(AnnotationKey::Approval, "all");
    case.publish("v1.2.0");

    let events = news(&mut case, HOUR);

    let request = events.iter().find(|event| event.to.as_deref() == Some("v1.2.0")).unwrap();
    assert_eq!(
        (request.kind, &request.next),
        (EventKind::Offered, &format!("kubectl release {next}"))
    );
}

#[test]
fn a_stall_has_the_first_step_of_its_reason() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Bake, "$(id)");

    let stall = only(news(&mut case, HOUR), EventKind::Stalled);

    let names = Placeholders { target: "web", namespace: Some("shop"), ..Placeholders::default() };
    let steps = Explanation::from_reason(StalledReason::InvalidConfig).commands_for(&names);
    assert_eq!(stall.advice.as_ref(), Some(&steps[0]));
    assert_eq!(stall.next, "kubectl release why web -n shop");
}

#[rstest]
#[case::nothing_waits(None, Some(PUBLISH.template()), "why web -n shop")]
#[case::a_newer_version_waits(Some("v2.0.0"), None, "approve web -n shop v2.0.0")]
fn after_a_rollback_the_next_step_is_a_newer_version(
    #[case] waiting: Option<&str>,
    #[case] advice: Option<&str>,
    #[case] next: &str,
) {
    let mut case = Case::moved(DAY, Some(DAY));
    case.annotate(AnnotationKey::Approval, "major");
    if let Some(version) = waiting {
        case.publish(version);
    }
    case.work(HOUR);
    case.request_rollback("back", "", User);

    let rollback = only(news(&mut case, HOUR), EventKind::RolledBack);

    assert_eq!(rollback.advice.as_deref(), advice);
    assert_eq!(rollback.next, format!("kubectl release {next}"));
}

#[rstest]
#[case::an_update(AnnotationKey::Mode, "apply", EventKind::Succeeded)]
#[case::an_observed_update(AnnotationKey::Mode, "observe", EventKind::Offered)]
#[case::a_request(AnnotationKey::Approval, "all", EventKind::Offered)]
fn a_new_version_links_to_its_release_notes(
    #[case] key: AnnotationKey,
    #[case] value: &str,
    #[case] kind: EventKind,
) {
    let mut case = Case::new();
    case.annotate(key, value);
    case.publish("v1.3.0");

    let link = only(news(&mut case, HOUR), kind).release_notes;

    assert_eq!(link.as_deref(), Some("https://github.com/acme/web/releases/tag/v1.3.0"));
}
