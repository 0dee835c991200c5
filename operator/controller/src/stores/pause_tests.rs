//! Tests of the stored ScaledObjects, and of the keys that a change queues.

use belay_adapters::cluster::ScaledObject;
use rstest::rstest;
use serde_json::{Value, json};

use super::{
    tests::{DEPLOYMENT, Deployment, Put as _, TestStores, id, test_stores},
    *,
};

const SCALE_IN: &str = "autoscaling.keda.sh/paused-scale-in";
const OWNER: &str = "belay.dev/pause-owner";
const MARK: &str = "old.example/paused";

impl TestStores {
    fn claims(&self, workload: &str) -> Vec<String> {
        let snapshot = self.snapshot_of(workload);
        snapshot.claims.iter().map(|claim| claim.scaled_object.clone()).collect()
    }

    fn unfollowed_claims(&self, name: &str) -> Vec<String> {
        let keys = [Key::Target(id(name)), Key::ScaledObject(id(name))];
        let snapshots = keys.iter().map(|key| self.stores.snapshot(key));
        snapshots
            .filter(|snapshot| snapshot.workload.is_none())
            .flat_map(|snapshot| snapshot.claims)
            .map(|claim| claim.scaled_object.clone())
            .collect()
    }

    fn follow(&self, name: &str, version: u32, day: u32, annotations: &[(&str, &str)]) {
        let mut prefixed = json!({ "belay.dev/repo": "acme/web" });
        for (key, value) in annotations {
            prefixed[format!("belay.dev/{key}")] = json!(value);
        }
        let deployment: Deployment = serde_json::from_value(json!({
            "metadata": {
                "name": name, "namespace": "shop", "uid": format!("uid-{name}"),
                "resourceVersion": version.to_string(), "annotations": prefixed,
                "creationTimestamp": format!("2026-01-{day:02}T00:00:00Z"),
            },
            "spec": { "selector": {}, "template": {} },
        }))
        .unwrap();
        deployment.put(&self.stores);
    }
}

fn owner(target: &str) -> String {
    json!({
        "instance": "belay/belay-operator", "target": target, "release": "r",
        "since": "2026-01-01T00:00:00Z",
    })
    .to_string()
}

/// A ScaledObject with these annotations, which our manager owns.
fn scaled_object(name: &str, version: u32, annotations: &Value) -> ScaledObject {
    let fields: serde_json::Map<_, _> = annotations
        .as_object()
        .into_iter()
        .flatten()
        .map(|(key, _)| (format!("f:{key}"), json!({})))
        .collect();
    serde_json::from_value(json!({ "metadata": {
        "name": name, "namespace": "shop", "uid": format!("uid-{name}"), "generation": 1,
        "resourceVersion": version.to_string(), "annotations": annotations,
        "managedFields": [{
            "manager": "belay-operator-pause", "operation": "Apply", "fieldsType": "FieldsV1",
            "apiVersion": "keda.sh/v1alpha1",
            "fieldsV1": { "f:metadata": { "f:annotations": fields } },
        }],
    } }))
    .unwrap()
}

fn claimed(name: &str, version: u32, target: &str) -> ScaledObject {
    scaled_object(name, version, &json!({ SCALE_IN: "true", OWNER: owner(target) }))
}

#[test]
fn a_claim_belongs_to_its_target_even_if_the_workload_names_another_object() {
    let test = test_stores();
    test.follow("web", 1, 1, &[("scaledobject", "other")]);
    test.enqueued();
    claimed("web-scaler", 1, "web").put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"]);
    assert_eq!(test.claims("web"), ["web-scaler"]);

    // KEDA writes its status.
    claimed("web-scaler", 2, "web").put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"], "a drop needs the newest version");
    claimed("web-scaler", 1, "web").put(&test.stores);
    assert_eq!(test.enqueued(), [""; 0], "an older version changes nothing");

    scaled_object("web-scaler", 3, &json!({})).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"]);
    assert_eq!(test.claims("web"), [""; 0]);
    scaled_object("web-scaler", 4, &json!({})).put(&test.stores);
    assert_eq!(test.enqueued(), [""; 0], "it is nobody's business any more");
}

#[test]
fn an_unclaimed_scaled_object_queues_its_target_only_for_relevant_changes() {
    let test = test_stores();
    test.follow("web", 1, 1, &[("scaledobject", "web-scaler")]);
    test.enqueued();
    let object = |version, annotations: &Value| {
        let mut object = scaled_object("web-scaler", version, annotations);
        object.metadata.managed_fields = None;
        object
    };

    object(1, &json!({})).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"], "it is new");
    object(2, &json!({ "team": "a" })).put(&test.stores);
    assert_eq!(test.enqueued(), [""; 0]);
    object(3, &json!({ SCALE_IN: "true" })).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"], "a person pauses it");
    assert_eq!(test.claims("web"), [""; 0]);

    let mut changed = object(4, &json!({ SCALE_IN: "true" }));
    changed.metadata.generation = Some(2);
    changed.put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"], "its spec is another");

    test.stores.remove(Kind::ScaledObject, &id("web-scaler"));
    assert_eq!(test.enqueued(), ["target shop/web"], "it goes");
    test.stores.remove(Kind::ScaledObject, &id("web-scaler"));
    assert_eq!(test.enqueued(), [""; 0]);
}

#[test]
fn a_claim_outlives_its_target_under_a_key_of_its_own() {
    let test = test_stores();
    test.follow("web", 1, 1, &[("target", "shop-web")]);
    claimed("web-scaler", 1, "shop-web").put(&test.stores);
    assert_eq!(test.unfollowed_claims("shop-web"), [""; 0]);
    test.enqueued();

    // The target is renamed, so no workload has the old name.
    test.follow("web", 2, 1, &[("target", "renamed")]);
    assert_eq!(test.enqueued(), ["target shop/renamed", "target shop/shop-web"]);
    assert_eq!(test.claims("web"), [""; 0]);
    assert_eq!(test.unfollowed_claims("shop-web"), ["web-scaler"]);
    assert_eq!(test.stores.keys_with_claims(), [Key::Target(id("shop-web"))].into());

    test.stores.remove(DEPLOYMENT, &id("web"));
    claimed("web-scaler", 2, "shop-web").put(&test.stores);
    assert_eq!(
        test.enqueued(),
        ["target shop/renamed", "Deployment shop/web", "target shop/shop-web"]
    );
}

#[rstest]
#[case::unreadable(json!({ SCALE_IN: "true", OWNER: "?" }))]
#[case::marks(json!({ MARK: "" }))]
#[test]
fn a_claim_without_a_target_belongs_to_the_workload_that_names_the_object(
    #[case] annotations: Value,
) {
    let test = test_stores();
    scaled_object("web-scaler", 1, &annotations).put(&test.stores);
    assert_eq!(test.enqueued(), ["ScaledObject shop/web-scaler"]);
    assert_eq!(test.unfollowed_claims("web-scaler"), ["web-scaler"]);

    test.follow("web", 1, 1, &[("scaledobject", "web-scaler")]);
    assert_eq!(test.claims("web"), ["web-scaler"]);
    assert_eq!(test.unfollowed_claims("web-scaler"), [""; 0]);
    test.enqueued();

    test.follow("web", 2, 1, &[]);
    assert_eq!(test.enqueued(), ["target shop/web", "ScaledObject shop/web-scaler"]);
    assert_eq!(test.unfollowed_claims("web-scaler"), ["web-scaler"]);
}

#[test]
fn the_older_of_two_workloads_owns_a_shared_scaled_object() {
    let test = test_stores();
    test.follow("new", 1, 9, &[("scaledobject", "shared")]);
    test.enqueued();
    test.follow("old", 1, 1, &[("scaledobject", "shared")]);
    assert_eq!(test.enqueued(), ["target shop/new", "target shop/old"]);
    let owner_for = |name: &str| test.snapshot_of(name).scaled_object_owner;
    assert_eq!((owner_for("new"), owner_for("old")), (Some("Deployment/old".to_owned()), None));

    test.stores.remove(DEPLOYMENT, &id("old"));
    assert_eq!(test.enqueued(), ["target shop/new", "target shop/old", "Deployment shop/old"]);
    assert_eq!(owner_for("new"), None);
}

#[test]
fn a_claim_belongs_to_the_older_of_two_workloads_with_its_target() {
    let test = test_stores();
    test.follow("new", 1, 9, &[("target", "web")]);
    test.follow("old", 1, 1, &[("target", "web")]);
    claimed("web-scaler", 1, "web").put(&test.stores);
    assert_eq!((test.claims("new"), test.claims("old")), (vec![], vec!["web-scaler".to_owned()]));
}
