//! Objects that earlier versions of Belay have stored. `tests/compatibility` describes the samples.

use std::{collections::BTreeMap, sync::Arc};

use belay_api::{
    NamedValue, Release, ReleaseTarget, Rollback,
    annotations::AnnotationKey,
    conditions::find,
    target::{Gate, Note, TargetStatus},
};
use belay_engine::{
    Timestamp,
    group::{Group, Peer},
    legacy::template_change,
    observed::{Fact, ImageAnswer, SourceAnswer, TargetRecord, WorkloadFacts},
    selection::{Pin, Versions},
    stored::{
        approved::Approved,
        blocked::Block,
        chosen::Chosen,
        comparison::Comparison,
        deploy::DeployRequest,
        digests::Digests,
        failure_log::{FailureLog, FailureState},
        healthy_template::HealthyTemplate,
        held_by::HoldRecord,
        hold_log::LoggedHold,
        migration::MigrationRecord,
        run_causes::Cause,
    },
};
use belay_workload::stored::helm_upgrade::UpgradeMark;
use rstest::rstest;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{
    act::applies,
    availability::on_unavailable,
    case::{Case, DAY, HOUR, at, digest},
    failure_log::crashing,
};

macro_rules! sample {
    ($commit:literal) => {
        Sample::parse(include_str!(concat!(
            "../../../../tests/compatibility/objects/",
            $commit,
            ".json"
        )))
    };
}

#[derive(Deserialize)]
struct Sample {
    saved: Timestamp,
    /// The tags of each GitHub repository's releases, oldest first.
    #[serde(default)]
    published: BTreeMap<String, Vec<String>>,
    objects: Vec<Value>,
}

impl Sample {
    fn parse(text: &str) -> Self {
        // An upgrade rewords these two messages of the first version, and writes nothing else.
        let text = text.replace("left for", "rolled back to");
        let text = text.replace("no forward moves", "updates are held");
        serde_json::from_str(&text).unwrap()
    }

    fn all<T: DeserializeOwned>(&self, kind: &str) -> Vec<T> {
        let objects = self.objects.iter().filter(|object| object["kind"] == kind);
        objects.map(|object| T::deserialize(object).unwrap()).collect()
    }

    fn get<T: DeserializeOwned>(&self, kind: &str, name: &str) -> T {
        let objects: Vec<Value> = self.all(kind);
        let object = objects.iter().find(|object| object["metadata"]["name"] == name);
        T::deserialize(object.unwrap()).unwrap()
    }

    fn workload(&self, status: &TargetStatus) -> WorkloadFacts {
        let workload = status.workload.as_ref().unwrap();
        WorkloadFacts::from_object(&self.get(&workload.kind, &workload.name), "belay.dev/release")
    }

    /// One of the sample's targets, as today's operator finds it after an upgrade.
    fn case(&self, name: &str) -> Case {
        let target: ReleaseTarget = self.get("ReleaseTarget", name);
        let status = target.status.unwrap();

        let mut case = Case::bare("any");
        case.now = self.saved.as_second();
        *case.workload() = self.workload(&status);
        *case.releases() = self.all("Release");
        *case.rollbacks() = self.all("Rollback");

        let active: Release = self.get("Release", status.active.as_ref().unwrap());
        let sightings =
            target.metadata.annotations.unwrap_or_default().remove("belay.dev/sightings");
        case.settings.instance = status.instance.clone().unwrap();
        let record = TargetRecord { uid: String::new(), status, sightings };
        case.observed.target = Fact::known(Some(record), at(case.now));

        let tags = self.published.get(&case.workload().annotations["belay.dev/repo"]);
        for tag in tags.into_iter().flatten() {
            case.publish(tag);
        }
        if let Fact::Known { value: SourceAnswer::Found { repository_id, .. }, .. } =
            &mut case.observed.source
        {
            *repository_id = active.status.unwrap().repository_id;
        }

        // Without these images, a missing block or hold would go unnoticed.
        let releases: Vec<Release> = self.all("Release");
        let statuses = releases.iter().flat_map(|release| &release.status);
        for image in statuses.flat_map(|status| &status.images) {
            let name = image.asked.split('@').next().unwrap();
            case.store(name, image.digest.as_deref().unwrap_or(&digest('a')));
        }
        case
    }

    /// All of the sample's targets, as members of one group.
    fn group(&self) -> Group {
        let targets: Vec<ReleaseTarget> = self.all("ReleaseTarget");
        let peers = targets.into_iter().map(|target| {
            let mut releases: Vec<Arc<Release>> = self.all("Release");
            releases.retain(|release| {
                Some(&release.spec.config.target_name) == target.metadata.name.as_ref()
            });
            let workload = self.workload(target.status.as_ref().unwrap());
            Arc::new(Peer::new(workload, target.status, releases, std::iter::empty()))
        });
        Group::new(peers.collect())
    }
}

impl Case {
    /// Adds an image to the registry, under its name with and without the digest.
    fn store(&mut self, image: &str, digest: &str) {
        let answer = ImageAnswer::Present {
            digest: Some(digest.to_owned()),
            missing_platforms: Vec::new(),
            built: None,
            details: None,
        };
        self.registry.insert(format!("{image}@{digest}"), answer.clone());
        self.registry.insert(image.to_owned(), answer);
    }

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
        let answer = SourceAnswer::from_tags(Versions::from_fixed_tag(tag, pin));
        self.observed.source = Fact::known(answer, at(self.now));
    }
}

/// What is left of a value after today's type has read and written it.
fn through<T: DeserializeOwned + Serialize>(stored: &Value) -> Value {
    json!(T::deserialize(stored).unwrap())
}

#[rstest]
#[case::schema_1(sample!("89f0632"))]
#[case::saved_status(sample!("6aa9ae0"))]
#[case::schema_2(sample!("58a6917"))]
#[case::schema_3(sample!("ee0b590"))]
#[case::digests(sample!("2d0a3fd"))]
#[case::held(sample!("0824d14"))]
#[case::comparison(sample!("528336a"))]
#[case::deploy(sample!("5fa56b3"))]
#[case::chosen(sample!("2aa558d"))]
#[case::previews(sample!("abb7678"))]
#[case::failure_log(sample!("e93a141"))]
#[case::shorter_tag(sample!("6c57226"))]
#[case::suspect(sample!("13b2072"))]
#[case::outage_since(sample!("424fa3e"))]
#[case::piped(sample!("c5f1eeb"))]
fn no_field_of_an_object_or_an_annotation_is_lost(#[case] sample: Sample) {
    for object in &sample.objects {
        match object["kind"].as_str().unwrap() {
            "Release" => assert_eq!(through::<Release>(object), *object),
            "Rollback" => assert_eq!(through::<Rollback>(object), *object),
            "ReleaseTarget" => assert_eq!(through::<ReleaseTarget>(object), *object),
            kind => assert!(matches!(kind, "Deployment" | "StatefulSet"), "{kind}"),
        }

        for (key, text) in object["metadata"]["annotations"].as_object().into_iter().flatten() {
            let Some(name) = key.strip_prefix("belay.dev/") else { continue };
            let text = text.as_str().unwrap();
            let read = match name.parse().unwrap() {
                AnnotationKey::Approved => through::<Approved>,
                AnnotationKey::Blocked => through::<Block>,
                AnnotationKey::Chosen => through::<Chosen>,
                AnnotationKey::Comparison => through::<Comparison>,
                AnnotationKey::Deploy => through::<DeployRequest>,
                AnnotationKey::Digests => through::<Digests>,
                AnnotationKey::FailureLog => through::<FailureLog>,
                AnnotationKey::HealthyTemplate => {
                    // Belay no longer uses these fields about Helm's upgrades.
                    const UNUSED: [&str; 3] = ["helmUpgrade", "suspect", "isFailing"];
                    let stored: Value = text.parse().unwrap();
                    let read = through::<HealthyTemplate>(&stored);
                    for (field, value) in stored.as_object().unwrap() {
                        assert!(read[field] == *value || UNUSED.contains(&&**field), "{field}");
                    }
                    continue;
                }
                AnnotationKey::HelmUpgrade => through::<UpgradeMark>,
                AnnotationKey::HeldBy => through::<HoldRecord>,
                AnnotationKey::HoldLog => through::<Vec<LoggedHold>>,
                AnnotationKey::Migration => through::<MigrationRecord>,
                AnnotationKey::RunCauses => through::<BTreeMap<i64, Cause>>,
                // Their types are private, so the tests below check what Belay does with them.
                AnnotationKey::Held | AnnotationKey::SavedStatus | AnnotationKey::Sightings => {
                    continue;
                }
                _ => {
                    assert!(!text.starts_with(['{', '[']), "no test opens the JSON in {key}");
                    continue;
                }
            };
            let stored: Value = serde_json::from_str(text).unwrap();
            assert_eq!(read(&stored), stored, "{key}");
        }
    }
}

#[rstest]
#[case::failed(sample!("89f0632"), "failed")]
#[case::held(sample!("89f0632"), "held")]
#[case::undone(sample!("89f0632"), "undone")]
#[case::mended(sample!("89f0632"), "mended")]
#[case::forced(sample!("89f0632"), "forced")]
#[case::with_saved_status(sample!("6aa9ae0"), "undone")]
#[case::with_a_saved_hold(sample!("0824d14"), "held")]
#[case::with_a_comparison(sample!("528336a"), "held")]
#[case::back_from_above_the_range(sample!("2aa558d"), "far")]
#[case::chosen_between_blocks(sample!("2aa558d"), "between")]
#[case::chosen_and_held(sample!("2aa558d"), "kept")]
fn an_upgrade_keeps_history_blocks_and_holds(#[case] sample: Sample, #[case] name: &str) {
    let mut case = sample.case(name);
    let before = case.status().clone();

    assert_eq!(case.work(DAY), []);

    let now = case.status();
    assert_eq!(
        (&now.active, &now.blocked, &now.hold, &now.conditions),
        (&before.active, &before.blocked, &before.hold, &before.conditions)
    );
}

#[rstest]
#[case::failed(sample!("89f0632"), "failed")]
#[case::undone(sample!("6aa9ae0"), "undone")]
#[case::hotfix(sample!("2aa558d"), "till")]
#[case::back_from_above_the_range(sample!("2aa558d"), "far")]
#[case::chosen_between_blocks(sample!("2aa558d"), "between")]
fn after_an_upgrade_only_the_next_release_is_deployed(#[case] sample: Sample, #[case] name: &str) {
    let mut case = sample.case(name);
    assert_eq!(applies(&case.work(HOUR)), []);

    case.publish("v4.9.0");
    let image = case.store_version("4.9.0");
    case.work(HOUR);

    assert_eq!(case.live(), image);
}

#[rstest]
#[case::a_chosen_preview(sample!("abb7678"), "preview", "1.2.0")]
#[case::after_a_miscounted_ticket(sample!("abb7678"), "ticket", "1.0.2")]
#[case::with_three_numbers(sample!("6c57226"), "cache", "7.4.4")]
#[case::with_two_numbers_again(sample!("6c57226"), "cache", "7.5")]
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
    let sample = sample!("e93a141");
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
    let mut case = sample!("e93a141").case("checkout");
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
#[case::suspect(sample!("13b2072"), "Helm has changed", 58)]
#[case::outage_since(sample!("424fa3e"), "the pod template has changed", 20)]
fn a_stored_outage_after_a_change_is_rolled_back_after_its_first_hour(
    #[case] sample: Sample,
    #[case] wording: &str,
    #[case] age: i64,
) {
    let mut case = sample.case("till");
    case.settings.image_check_skip = true;
    let stored = template_change(&case.message("Ready")).unwrap().to_owned();
    assert!(stored.starts_with(wording), "{stored}");
    case.add_policy(&on_unavailable());
    case.observed.automation.policies[0].spec.target_name = "till".to_owned();
    case.start_pod(&json!([crashing("app")]));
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
    let mut case = sample!("c5f1eeb").case("till");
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
    let mut case = sample!("2aa558d").case("waits");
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
    let sample = sample!("58a6917");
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
    let mut case = sample!("2d0a3fd").case("till");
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
    let mut case = sample!("6aa9ae0").case("undone");
    let releases = case.releases().iter_mut();
    let before: Vec<_> = releases.map(|release| Arc::make_mut(release).status.take()).collect();

    assert_eq!(applies(&case.work(HOUR)), []);

    let restored: Vec<_> = case.releases().iter().map(|release| release.status.clone()).collect();
    assert_eq!(restored, before);
}

#[rstest]
#[case::only_the_hold(sample!("0824d14"))]
#[case::all_settings(sample!("528336a"))]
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
    let mut case = sample!("5fa56b3").case("web");
    let hold = case.status().hold.clone().unwrap();

    assert_eq!(case.work(HOUR), []);

    assert_eq!(case.status().hold, Some(hold));
}

#[test]
fn a_tag_keeps_the_age_that_it_has_reached() {
    let digest = "sha256:a55ce7b3e87a59bcb20dccf3514415b8f00eb904473cfc77cf4936141d06926e";
    let image = "registry.example/kiosk/aged:4.3.0";
    let mut case = sample!("ee0b590").case("aged");
    case.registry.clear();
    case.store(image, digest);

    // The workload's `min-age` is 30 days.
    case.wait(30 * DAY);
    case.list_for(HOUR);

    assert_eq!(case.live(), format!("{image}@{digest}"));
}
