//! Objects that earlier versions of Belay have stored. `tests/compatibility` describes the samples.

use std::{collections::BTreeMap, sync::Arc};

use belay_api::{Release, ReleaseTarget, Rollback, annotations::AnnotationKey};
use belay_engine::{
    Timestamp,
    approval::Approved,
    block::Block,
    deploy::{Chosen, DeployRequest},
    digests::Digests,
    history::Cause,
    hold::HoldRecord,
    hold_log::LoggedHold,
    judge::Comparison,
    migration::MigrationRecord,
    observed::{Fact, ImageAnswer, SourceAnswer, TargetRecord, WorkloadFacts},
};
use rstest::rstest;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{
    act::applies,
    case::{Case, DAY, HOUR, at},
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

    /// One of the sample's targets, as today's operator finds it after an upgrade.
    fn case(&self, name: &str) -> Case {
        let mut case = Case::bare("any");
        case.now = self.saved.as_second();
        *case.workload() =
            WorkloadFacts::from_object(&self.get("Deployment", name), "belay.dev/release");
        *case.releases() = self.all("Release");
        *case.rollbacks() = self.all("Rollback");

        let target: ReleaseTarget = self.get("ReleaseTarget", name);
        let status = target.status.unwrap();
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
        case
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
    let pinned = format!("{image}@{digest}");
    let answer = ImageAnswer::Present {
        digest: Some(digest.to_owned()),
        missing_platforms: Vec::new(),
        built: None,
        details: None,
    };
    let mut case = sample!("ee0b590").case("aged");
    case.registry = [(image.to_owned(), answer.clone()), (pinned.clone(), answer)].into();

    // The workload's `min-age` is 30 days.
    case.wait(30 * DAY);
    case.list_for(HOUR);

    assert_eq!(case.live(), pinned);
}
