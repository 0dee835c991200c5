//! What today's operator does with the objects that earlier versions have stored.

use std::sync::Arc;

use belay_api::{
    NamedValue, Release, ReleaseTarget,
    annotations::AnnotationKey,
    conditions::find,
    target::{Gate, Note},
};
use belay_engine::{
    Timestamp,
    driver::DeployState,
    notes::template_change,
    observed::{Fact, SourceAnswer},
    selection::{Pin, Versions},
    stored::{
        failure_log::{FailureLog, FailureState},
        pause_owner::PauseClaim,
    },
};
use rstest::rstest;
use serde_json::{Value, json};

use crate::{
    act::applies,
    availability::on_unavailable,
    case::{Case, DAY, HOUR, at, digest},
    failure_log::crashing,
    keda::scaled_object,
    samples::{Sample, sample, samples},
};

impl Case {
    /// Adds a version to the repository of the workload's image, and returns that image.
    fn store_version(&mut self, version: &str) -> String {
        let live = self.live();
        let (repository, _) = live.split('@').next().unwrap().rsplit_once(':').unwrap();
        let image = format!("{repository}:{version}");
        self.store(&image, &digest('e'));
        image
    }

    fn move_tag(&mut self, image: &str, digest: &str) {
        self.store(image, digest);
        let (_, tag) = image.rsplit_once(':').unwrap();
        let pin = Pin { digest: digest.to_owned(), since: at(self.now) };
        let answer = SourceAnswer::from_tags(Versions::from_mutable_tag(tag, pin));
        self.observed.source = Fact::known(answer, at(self.now));
    }
}

/// Every target of every sample. The tests below look closer at single ones.
#[test]
fn an_upgrade_loses_no_hold_or_block_and_starts_no_update() {
    for (commit, sample) in samples() {
        for target in sample.all::<ReleaseTarget>("ReleaseTarget") {
            let name = target.metadata.name.unwrap();
            let mut case = sample.case(&name);
            case.settings.image_check_skip = true;
            let before = case.status().clone();
            let is_member = case.workload().annotations.contains_key("belay.dev/copied-from");
            // Otherwise, a rollout that was under way would miss its deadline.
            let progressing = find(&before.conditions, "Progressing");
            if progressing.is_some_and(|condition| condition.reason == "Rolling") {
                case.complete();
            }

            let steps = case.work(HOUR);

            let now = case.status();
            assert_eq!(applies(&steps), [], "{name} in {commit}");
            assert_eq!(now.active, before.active, "{name} in {commit}");
            assert_eq!(now.hold, before.hold, "{name} in {commit}");
            // A member is opened without its group, so it takes over the block that it has
            // followed.
            let takes_over = is_member && before.blocked.is_empty();
            assert!(takes_over || now.blocked == before.blocked, "{name} in {commit}: {now:?}");
        }
    }
}

#[rstest]
#[case::failed(sample("89f0632"), "failed")]
#[case::held(sample("89f0632"), "held")]
#[case::undone(sample("89f0632"), "undone")]
#[case::mended(sample("89f0632"), "mended")]
#[case::forced(sample("89f0632"), "forced")]
#[case::with_saved_status(sample("6aa9ae0"), "undone")]
#[case::with_a_saved_hold(sample("0824d14"), "held")]
#[case::with_a_comparison(sample("528336a"), "held")]
#[case::back_from_above_the_range(sample("2aa558d"), "far")]
#[case::chosen_between_blocks(sample("2aa558d"), "between")]
#[case::chosen_and_held(sample("2aa558d"), "kept")]
#[case::piped_from_an_exported_file(sample("d819710"), "till")]
#[case::rejected_approved_and_held(sample("1bb4606"), "web")]
fn an_upgrade_keeps_history_blocks_and_holds(#[case] sample: Sample, #[case] name: &str) {
    let mut case = sample.case(name);
    case.settings.image_check_skip = true;
    let before = case.status().clone();

    assert_eq!(case.work(DAY), []);

    let now = case.status();
    assert_eq!(
        (&now.active, &now.blocked, &now.hold, &now.conditions),
        (&before.active, &before.blocked, &before.hold, &before.conditions)
    );
}

#[rstest]
#[case::failed(sample("89f0632"), "failed")]
#[case::undone(sample("6aa9ae0"), "undone")]
#[case::hotfix(sample("2aa558d"), "till")]
#[case::back_from_above_the_range(sample("2aa558d"), "far")]
#[case::chosen_between_blocks(sample("2aa558d"), "between")]
fn after_an_upgrade_only_the_next_release_is_deployed(#[case] sample: Sample, #[case] name: &str) {
    let mut case = sample.case(name);
    assert_eq!(applies(&case.work(HOUR)), []);

    case.publish("v4.9.0");
    let image = case.store_version("4.9.0");
    case.work(HOUR);

    assert_eq!(case.live(), image);
}

#[rstest]
#[case::a_chosen_preview(sample("abb7678"), "preview", "1.2.0")]
#[case::after_a_miscounted_ticket(sample("abb7678"), "ticket", "1.0.2")]
#[case::with_three_numbers(sample("6c57226"), "cache", "7.4.4")]
#[case::with_two_numbers_again(sample("6c57226"), "cache", "7.5")]
fn after_an_upgrade_only_the_next_tag_is_deployed(
    #[case] sample: Sample,
    #[case] name: &str,
    #[case] next: &str,
) {
    let mut case = sample.case(name);
    let running = case.live();
    case.registry.retain(|image, _| image.contains(name));
    case.list_for(HOUR);
    assert_eq!(case.live(), running);

    let image = case.store_version(next);
    case.list_for(HOUR);

    assert_eq!(case.live(), image);
}

#[test]
fn a_kept_log_still_explains_its_rollback() {
    let sample = sample("e93a141");
    let target: ReleaseTarget = sample.get("ReleaseTarget", "checkout");
    let releases: Vec<Release> = sample.all("Release");

    let annotations = target.metadata.annotations.unwrap();
    let log = FailureLog::parse(&annotations["belay.dev/failure-log"]).unwrap();

    assert_eq!(log.lines()[1], r#"panic: column "discount_code" does not exist"#);
    let state = log.record.subject.state(&releases.iter().collect::<Vec<_>>());
    assert_eq!(state, Some(FailureState::Undone));
}

/// If the hash were computed in another way, each failed rollback would report a change.
#[test]
fn a_stored_hash_still_matches_its_pod_template() {
    let mut case = sample("e93a141").case("checkout");
    let hashes = |case: &mut Case| -> Vec<Value> {
        let annotations = case.releases().iter().flat_map(|release| &release.metadata.annotations);
        let templates = annotations.filter_map(|all| all.get("belay.dev/healthy-template"));
        templates.map(|text| text.parse::<Value>().unwrap()["hash"].take()).collect()
    };
    let stored = hashes(&mut case);
    case.settle(DAY);
    assert_eq!(hashes(&mut case), stored);

    case.workload().template_hash = Some("another".to_owned());
    case.settle(DAY);
    assert_ne!(hashes(&mut case), stored);
}

/// `age` is how many seconds the outage had been reported for when the sample was saved.
#[rstest]
#[case::suspect(sample("13b2072"), "Helm has changed", 58)]
#[case::outage_since(sample("424fa3e"), "the pod template has changed", 20)]
fn a_stored_outage_after_a_change_is_rolled_back_after_its_first_hour(
    #[case] sample: Sample,
    #[case] wording: &str,
    #[case] age: i64,
) {
    let mut case = sample.case("till");
    case.settings.image_check_skip = true;
    let stored = template_change(&case.status().conditions).unwrap().to_owned();
    assert!(stored.starts_with(wording), "{stored}");
    case.add_policy(&on_unavailable());
    case.observed.automation.policies[0].spec.target_name = "till".to_owned();
    let followed = case.status().containers[0].clone();
    case.start_pod(&json!([crashing(&followed)]));
    let running = case.live();

    case.settle(HOUR - age - 1);
    assert_eq!(case.live(), running);
    let message = case.message("Ready");
    assert!(
        message.ends_with("the pod template has changed since 4.3.0 was last healthy"),
        "{message}"
    );

    case.work(1);
    assert!(case.live().contains(":4.2.0"), "{}", case.live());
}

/// The chat hears of an outage when its note appears, so a new note would repeat the alarm.
#[test]
fn a_stored_outage_keeps_its_note() {
    let mut case = sample("c5f1eeb").case("till");
    case.settings.image_check_skip = true;
    let outage_since = |case: &mut Case| {
        let note = find(&case.status().conditions, Note::Outage.as_str());
        note.unwrap().last_transition_time.clone()
    };
    let stored = outage_since(&mut case);

    assert_eq!(applies(&case.work(HOUR)), []);

    assert_eq!(outage_since(&mut case), stored);
}

#[test]
fn an_accepted_request_is_carried_out_after_an_upgrade() {
    let mut case = sample("2aa558d").case("waits");
    assert_eq!(applies(&case.work(10)), []);

    case.workload().rollout.paused = false;
    case.complete();
    case.work(HOUR);

    assert_eq!(case.live(), "registry.example/kiosk/waits:4.3.0");
}

#[rstest]
#[case("till", Gate::WaitingForGroup)]
#[case("worker", Gate::WaitingForGroup)]
#[case("statefulset.ledger", Gate::Blocked)]
fn a_failed_migration_still_stops_the_whole_group(#[case] name: &str, #[case] gate: Gate) {
    let sample = sample("58a6917");
    let mut case = sample.case(name);
    case.neighbours().group = sample.group().into();
    for tag in ["v4.2.0", "v4.3.0", "v4.4.0"] {
        case.publish(tag);
    }

    assert_eq!(applies(&case.work(DAY)), []);

    let next = &case.status().candidates[0];
    assert_eq!((next.tag.as_str(), next.known_gate()), ("v4.4.0", Some(gate)));
}

#[test]
fn a_blocked_digest_stays_blocked_and_the_next_one_is_deployed() {
    let image = "registry.example/kiosk/till:edge";
    let mut case = sample("2d0a3fd").case("till");
    let blocked = case.registry.keys().find(|name| name.contains("@sha256:179a44625f5f"));
    let blocked = blocked.unwrap().rsplit('@').next().unwrap().to_owned();

    case.move_tag(image, &blocked);
    assert_eq!(applies(&case.work(HOUR)), []);
    assert_eq!(case.status().candidates[0].known_gate(), Some(Gate::Blocked));

    case.move_tag(image, &digest('e'));
    case.work(HOUR);
    assert_eq!(case.live(), format!("{image}@{}", digest('e')));
}

#[test]
fn a_saved_status_is_restored() {
    let mut case = sample("6aa9ae0").case("undone");
    let releases = case.releases().iter_mut();
    let before: Vec<_> = releases.map(|release| Arc::make_mut(release).status.take()).collect();

    assert_eq!(applies(&case.work(HOUR)), []);

    let restored: Vec<_> = case.releases().iter().map(|release| release.status.clone()).collect();
    assert_eq!(restored, before);
}

#[rstest]
#[case::only_the_hold(sample("0824d14"))]
#[case::all_settings(sample("528336a"))]
fn a_saved_hold_is_put_back_on_a_replaced_workload(#[case] sample: Sample) {
    let mut case = sample.case("held");
    let before = case.workload().annotations.clone();
    for key in [AnnotationKey::Hold, AnnotationKey::HeldBy, AnnotationKey::Held] {
        case.strip(key);
    }

    assert_eq!(applies(&case.settle(HOUR)), []);

    for key in ["belay.dev/hold", "belay.dev/held-by"] {
        assert_eq!(case.workload().annotations.get(key), Some(&before[key]));
    }
}

#[test]
fn a_chosen_version_stays_held_and_its_request_is_not_repeated() {
    let mut case = sample("5fa56b3").case("web");
    let hold = case.status().hold.clone().unwrap();

    assert_eq!(case.work(HOUR), []);

    assert_eq!(case.status().hold, Some(hold));
}

#[test]
fn a_tag_keeps_the_age_that_it_has_reached() {
    let digest = "sha256:a55ce7b3e87a59bcb20dccf3514415b8f00eb904473cfc77cf4936141d06926e";
    let image = "registry.example/kiosk/aged:4.3.0";
    let mut case = sample("ee0b590").case("aged");
    case.registry.clear();
    case.store(image, digest);

    // The workload's `min-age` is 30 days.
    case.wait(30 * DAY);
    case.list_for(HOUR);

    assert_eq!(case.live(), format!("{image}@{digest}"));
}

/// An analysis has failed `v2`, and a policy's Rollback waits for its deployment on GitHub.
#[rstest]
fn a_pipelines_rollback_goes_on_and_nothing_starts_twice(
    #[values("1f34508", "3d56d21")] commit: &str,
) {
    let mut case = sample(commit).pipeline();
    case.template("rollback", &json!({}));
    let deployment = case.rollbacks()[0].status.clone().unwrap().deployment_id;

    case.outside.state = Some(DeployState::Succeeded);
    case.reconcile_until_idle();

    let [request] = &case.outside.requests[..] else { panic!("{:?}", case.outside.requests) };
    assert_eq!((request.attempt, &request.id), (1, &deployment));
    assert!(request.journal.as_ref().unwrap().left_behind.contains("may still deploy v1"));
    assert_eq!(case.says("v1", "Active").0, "True/Annotated");
    assert_eq!(case.says("v2", "AnalysisPassed").0, "False/AnalysisFailed");

    case.work(HOUR);
    assert_eq!(case.rollbacks().len(), 1);
    let policy = case.observed.automation.policies[0].status.clone().unwrap();
    assert_eq!(find(&policy.conditions, "Automated").unwrap().reason, "DisabledByController");
}

#[test]
fn a_stored_pause_lasts_until_its_rollout_has_ended() {
    let sample = sample("3d56d21");
    let stored: Value = sample.get("ScaledObject", "till");
    let annotation = |key: &str| stored["metadata"]["annotations"][key].as_str().unwrap();
    let claim = PauseClaim::parse(annotation("belay.dev/pause-owner")).unwrap();
    let expires: Timestamp = annotation("belay.dev/pause-expires").parse().unwrap();

    let mut case = sample.case("till");
    case.settings.image_check_skip = true;
    case.keda.objects.push(scaled_object("till"));
    "till".clone_into(&mut case.object().scales_name);
    let PauseClaim { instance, target, release, since } = &claim;
    case.claimed(instance, target, release, since.as_second(), expires.as_second());

    assert_eq!(applies(&case.reconcile_until_idle()), []);
    assert_eq!(case.object().claim.as_ref().unwrap().claim.as_ref(), Some(&claim));

    case.complete();
    assert_eq!(applies(&case.work(HOUR)), []);
    assert_eq!(case.object().pauses, []);
    assert_eq!(case.live(), "registry.example/kiosk/till:4.3.0");
}
