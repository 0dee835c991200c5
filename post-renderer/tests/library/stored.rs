//! Helm releases that earlier versions of `belay` have edited. `tests/compatibility` describes the
//! samples.
//!
//! In each, the chart said `web:1.0.0` and `LEVEL=info`, and `belay` kept other values for both.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use base64::{Engine as _, prelude::BASE64_STANDARD};
use belay_connect::{file::parse_objects, helm_record};
use belay_ownership::{FieldPath, Ownership};
use belay_render_rules::{
    history::{ChartChange, History},
    loan::{Ledger, Loan},
    record::Record,
};
use belay_workload::{WorkloadKind, stored::helm_upgrade::UpgradeMark};
use rstest::rstest;
use serde_json::Value;

const FIELD_COMMENTS: &str = include_str!("../../../tests/compatibility/helm/58a6917.json");
const IMAGE_COMMENTS: &str = include_str!("../../../tests/compatibility/helm/2d0a3fd.json");
const MARKED: &str = include_str!("../../../tests/compatibility/helm/528336a.json");
const VERSION_0_3: &str = include_str!("../../../tests/compatibility/helm/2aa558d.json");
const LENT: &str = include_str!("../../../tests/compatibility/helm/lent-image.json");

const LEVEL: &str = r#".spec.template.spec.containers[name="app"].env[name="LEVEL"].value"#;

// The places of the objects in a sample.
const HELM_3_RECORD: usize = 0;
const HELM_4_RECORD: usize = 1;
const DEPLOYMENT: usize = 2;

fn object(sample: &str, place: usize) -> Value {
    serde_json::from_str::<Value>(sample).unwrap()["objects"][place].take()
}

fn record(sample: &str, place: usize) -> Record {
    let secret = object(sample, place);
    let release = BASE64_STANDARD.decode(secret["data"]["release"].as_str().unwrap()).unwrap();
    helm_record::decode(&release).unwrap()
}

fn history(record: Record) -> History {
    History::new("shop", [record], |document| parse_objects(document.as_bytes()).unwrap())
}

#[rstest]
#[case::field_comments(FIELD_COMMENTS, 1)]
#[case::image_comments(IMAGE_COMMENTS, 2)]
#[case::marked(MARKED, 2)]
#[case::version_0_3(VERSION_0_3, 2)]
fn a_record_still_tells_what_the_chart_rendered(
    #[case] sample: &str,
    #[case] comments: usize,
    #[values(HELM_3_RECORD, HELM_4_RECORD)] place: usize,
) {
    let history = history(record(sample, place));
    let web = history.current_objects().next().unwrap();
    let image = FieldPath::image("containers", "app");
    let level = web.chart_values().keys().find(|path| path.to_string() == LEVEL).unwrap();

    assert_eq!(web.chart_values().len(), comments);
    assert!(web.has_rendered(level, &"info".into()));
    assert_eq!(web.change_of(&image, "registry.example/web:1.0.0"), ChartChange::No);
    assert_ne!(web.change_of(&image, "registry.example/web:2.0.0"), ChartChange::No);
}

/// A stored revision may have the same edits, but no comments.
#[rstest]
fn a_record_without_comments_tells_that_the_image_is_unchanged(
    #[values(HELM_3_RECORD, HELM_4_RECORD)] place: usize,
) {
    let mut record = record(FIELD_COMMENTS, place);
    let lines = record.manifest.split_inclusive('\n');
    record.manifest = lines.filter(|line| !line.starts_with("# belay")).collect();

    let history = history(record);
    let web = history.current_objects().next().unwrap();

    let change =
        web.change_of(&FieldPath::image("containers", "app"), "registry.example/web:1.0.0");
    assert_eq!(change, ChartChange::No);
}

#[rstest]
#[case::marked(MARKED)]
#[case::version_0_3(VERSION_0_3)]
fn no_field_of_an_upgrades_mark_is_lost(#[case] sample: &str) {
    let deployment = object(sample, DEPLOYMENT);
    let stored = deployment["metadata"]["annotations"]["belay.dev/helm-upgrade"].as_str().unwrap();
    assert_eq!(UpgradeMark::parse(stored).unwrap().to_annotation(), stored);
}

#[test]
fn a_lent_image_is_still_recognized_and_returned() {
    let deployment = object(LENT, 0);
    let path = FieldPath::image("containers", "app");
    let image = path.value_in(&deployment).unwrap().as_str().unwrap();
    let release = "belay.dev/release";

    let lent = Ownership::from_value(&deployment["metadata"]["managedFields"]).unwrap();
    assert!(!Loan::find(&lent, &path, image).unwrap().has_ended(release));

    let ledger = Ledger::with_images_returned(&deployment, WorkloadKind::Deployment, release);
    let returned = Ownership::from_value(&ledger.into_changed_entries().unwrap().into()).unwrap();
    let owners = returned.at(&path).owners;
    assert!(matches!(&owners[..], [only] if only.entry.manager() == "belay-operator"));
}
