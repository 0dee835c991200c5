//! Tests of the stores' content after a series of events.

use std::sync::{Arc, Mutex};

use belay_adapters::cluster::watch::Unreadable;
use belay_engine::{observed::Accuracy, workload::WorkloadObject};
use rstest::rstest;
use serde_json::{Value, json};

use super::*;

pub(super) type Deployment = WatchedWorkload<k8s_openapi::api::apps::v1::Deployment>;

pub(super) const DEPLOYMENT: Kind = Kind::Workload(WorkloadKind::Deployment);

pub(super) trait Put: Into<Object> {
    /// Lets the object arrive as an answer.
    fn put(self, stores: &Stores) {
        stores.accept(Answer::object(self));
    }
}

impl<T: Into<Object>> Put for T {}

pub(super) struct TestStores {
    pub(super) stores: Stores,
    enqueued: Arc<Mutex<Vec<String>>>,
}

pub(super) fn test_stores() -> TestStores {
    let enqueued: Arc<Mutex<Vec<String>>> = Arc::default();
    let recorded = enqueued.clone();
    let enqueue: EnqueueFn =
        Box::new(move |key: &Key, _| recorded.lock().unwrap().push(key.to_string()));
    TestStores { stores: stores(enqueue), enqueued }
}

fn stores(enqueue: EnqueueFn) -> Stores {
    let stores = listing_stores(enqueue);
    stores.finish_release_list();
    stores
}

pub(super) fn listing_stores(enqueue: EnqueueFn) -> Stores {
    let settings = belay_engine::settings::Settings {
        pause_marks: vec!["old.example/paused".to_owned()],
        ..belay_engine::settings::Settings::default()
    };
    Stores::new(settings.prefix.clone(), PauseKeys::from_settings(&settings), enqueue)
}

impl TestStores {
    pub(super) fn enqueued(&self) -> Vec<String> {
        std::mem::take(&mut *self.enqueued.lock().unwrap())
    }

    /// Returns the snapshot for the Deployment with this name.
    pub(super) fn snapshot_of(&self, name: &str) -> Snapshot {
        let key = self.stores.contents().key_of(&workload(name));
        self.stores.snapshot(&key)
    }

    fn former(&self, name: &str) -> Vec<String> {
        let former = self.stores.snapshot(&Key::Workload(workload(name))).former_targets;
        former.iter().map(|record| record.metadata.name.clone().unwrap()).collect()
    }
}

pub(super) fn id(name: &str) -> NamespacedName {
    NamespacedName::new("shop", name)
}

fn workload(name: &str) -> WorkloadId {
    WorkloadId::new(WorkloadKind::Deployment, id(name))
}

fn deployment(name: &str, version: u32, created: &str, annotations: &[(&str, &str)]) -> Deployment {
    let annotations: serde_json::Map<String, Value> =
        annotations.iter().map(|(key, value)| (format!("belay.dev/{key}"), json!(value))).collect();
    serde_json::from_value(json!({
        "metadata": {
            "name": name, "namespace": "shop", "uid": format!("uid-{name}"),
            "resourceVersion": version.to_string(),
            "creationTimestamp": format!("2026-01-{created}T00:00:00Z"),
            "annotations": annotations,
        },
        "spec": {
            "selector": {"matchLabels": {"app": name}},
            "template": {"spec": {"containers": [{"name": "app", "image": "ghcr.io/acme/web:1"}]}},
        },
        "status": {"availableReplicas": 1},
    }))
    .unwrap()
}

fn release(target: &str, tag: &str, version: u32, status: &Value) -> Release {
    serde_json::from_value(json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
        "metadata": {
            "name": format!("{target}-{tag}"), "namespace": "shop", "uid": format!("uid-{tag}"),
            "resourceVersion": version.to_string(),
            "annotations": {"belay.dev/blocked": json!({
                "from": {"tag": tag}, "reason": "RolloutFailed", "count": 1, "ordinal": 1,
            }).to_string()},
        },
        "config": {
            "targetName": target,
            "revisions": [{"name": "application", "id": tag, "source": "acme/web"}],
        },
        "status": status,
    }))
    .unwrap()
}

fn target(name: &str, workload: &str) -> ReleaseTarget {
    serde_json::from_value(json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "ReleaseTarget",
        "metadata": {"name": name, "namespace": "shop", "uid": name, "resourceVersion": "1"},
        "status": {"workload": {
            "apiVersion": "apps/v1", "kind": "Deployment", "name": workload, "uid": "uid",
        }},
    }))
    .unwrap()
}

fn rolling(reason: &str, verdict: Option<&str>) -> Value {
    let time = "2026-01-01T00:00:00Z";
    let mut activation = json!({"ordinal": 1, "startTime": time});
    if let Some(verdict) = verdict {
        activation["verdict"] = json!(verdict);
        activation["endTime"] = json!(time);
    }
    json!({
        "activations": [activation],
        "conditions": [{
            "type": "Ready", "status": "Unknown", "reason": reason, "message": "",
            "lastTransitionTime": time,
        }],
    })
}

const FOLLOWED: &[(&str, &str)] = &[("repo", "acme/web")];
const AS_WEB: &[(&str, &str)] = &[("repo", "acme/web"), ("target", "web")];

#[test]
fn only_followed_workloads_are_kept() {
    let test = test_stores();
    deployment("web", 1, "01", FOLLOWED).put(&test.stores);
    deployment("other", 1, "01", &[]).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"]);
    assert!(
        test.snapshot_of("web").workload.is_some() && test.snapshot_of("other").workload.is_none()
    );

    deployment("web", 2, "01", &[]).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web", "Deployment shop/web"]);
    assert!(test.snapshot_of("web").workload.is_none());
}

#[test]
fn a_list_of_releases_removes_only_what_was_known_before_it() {
    let test = test_stores();
    let target = id("web");
    release("web", "v1", 1, &json!({})).put(&test.stores);
    let known = test.stores.releases_of(&target);
    let newer = release("web", "v2", 2, &json!({}));
    newer.clone().put(&test.stores);
    let known = known.iter().map(|release| &release.metadata);
    test.stores.accept_list(Kind::Release, known, Vec::<Release>::new());

    let left = test.stores.releases_of(&target);
    assert_eq!(
        left.iter().map(|release| &release.metadata.name).collect::<Vec<_>>(),
        [&newer.metadata.name]
    );
}

#[test]
fn a_list_queues_only_what_has_changed() {
    let test = test_stores();
    let list = |status: Value| {
        let objects: [Object; 4] = [
            deployment("web", 1, "01", FOLLOWED).into(),
            release("api", "v1", 1, &status).into(),
            rollback("web", "back", 1, &json!({})).into(),
            target("web", "web").into(),
        ];
        for object in objects {
            let kind = object.kind();
            test.stores.follow(kind, Watched::ListRequested);
            test.stores.follow(kind, Watched::Listed(object, "9"));
            test.stores.follow(kind, Watched::ListEnded("9"));
        }
        test.enqueued()
    };

    list(json!({}));
    assert_eq!(list(json!({})), [""; 0]);
    // After a restore of etcd, a resourceVersion can be given out a second time.
    assert_eq!(list(rolling("Rolling", None)), ["target shop/api"]);
}

#[test]
fn an_older_version_never_replaces_a_newer_one() {
    let test = test_stores();
    deployment("web", 7, "01", FOLLOWED).put(&test.stores);
    test.enqueued();
    deployment("web", 6, "01", &[("repo", "acme/old")]).put(&test.stores);

    deployment("web", 7, "01", FOLLOWED).put(&test.stores);
    assert!(test.enqueued().is_empty(), "nothing is new");
    let repo = test.snapshot_of("web").workload.unwrap().repo.clone().unwrap();
    assert_eq!(repo.to_string(), "acme/web");
}

#[test]
fn of_two_workloads_with_one_target_the_younger_names_the_older() {
    let test = test_stores();
    deployment("young", 1, "02", AS_WEB).put(&test.stores);
    test.enqueued();

    deployment("web", 2, "01", FOLLOWED).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web", "Deployment shop/young"]);
    assert_eq!(test.snapshot_of("young").duplicate_of.as_deref(), Some("Deployment/web"));
    assert_eq!(test.snapshot_of("web").duplicate_of, None);

    test.stores.remove(DEPLOYMENT, &id("web"));
    assert_eq!(
        test.enqueued(),
        ["target shop/web", "Deployment shop/web", "Deployment shop/young"]
    );
    assert_eq!(test.snapshot_of("young").duplicate_of, None);
}

#[test]
fn workloads_of_different_kinds_may_share_a_name() {
    let test = test_stores();
    let web = deployment("web", 1, "01", FOLLOWED);
    let metadata = kube::Resource::meta(&web).clone();
    let set = WorkloadObject::from_parts(WorkloadKind::StatefulSet, metadata, &json!({}));
    set.put(&test.stores);
    assert_eq!(test.stores.names(DEPLOYMENT), [], "a list of Deployments does not remove it");
    web.put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/statefulset.web", "target shop/web"]);
    for name in ["web", "statefulset.web"] {
        assert_eq!(test.stores.find_key(&id(name)), Some(Key::Target(id(name))));
    }

    test.stores.remove(DEPLOYMENT, &id("web"));
    assert_eq!(test.stores.find_key(&id("web")), Some(Key::Target(id("statefulset.web"))));
}

#[test]
fn an_invalid_target_reports_under_the_default_name_while_that_is_free() {
    let test = test_stores();
    deployment("web", 1, "01", &[("repo", "acme/web"), ("target", "No!")]).put(&test.stores);
    assert_eq!(test.snapshot_of("web").release_target_name.as_deref(), Some("web"));
    test.enqueued();

    deployment("other", 2, "02", AS_WEB).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web", "Deployment shop/web"]);
    assert_eq!(
        (test.snapshot_of("web").release_target_name, test.snapshot_of("other").duplicate_of),
        (None, None)
    );
}

#[test]
fn a_change_of_a_release_queues_its_target() {
    let test = test_stores();
    deployment("web", 1, "01", FOLLOWED).put(&test.stores);
    test.enqueued();
    release("web", "v1", 1, &json!({})).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"]);
    assert_eq!(test.snapshot_of("web").releases.len(), 1);

    test.stores.remove(Kind::Release, &id("web-v1"));
    assert_eq!(test.enqueued(), ["target shop/web"]);
    assert!(test.snapshot_of("web").releases.is_empty());
}

#[test]
fn a_record_under_another_name_is_a_former_one() {
    let test = test_stores();
    target("web", "web").put(&test.stores);
    target("old", "web").put(&test.stores);
    test.enqueued();
    deployment("web", 1, "01", FOLLOWED).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/old", "target shop/web", "Deployment shop/web"]);
    let snapshot = test.snapshot_of("web");
    assert_eq!(snapshot.release_target.unwrap().metadata.name.as_deref(), Some("web"));
    let former = |workload: &str| test.former(workload);
    assert_eq!(former("web"), ["old"]);

    // The ReleaseTarget names another workload, and is then deleted.
    let mut moved = target("old", "api");
    moved.metadata.resource_version = Some("2".to_owned());
    moved.put(&test.stores);
    deployment("api", 1, "02", FOLLOWED).put(&test.stores);
    assert_eq!((former("web"), former("api")), (vec![], vec!["old".to_owned()]));
    test.stores.remove(Kind::ReleaseTarget, &id("old"));
    assert_eq!(former("api"), [] as [String; 0]);
}

#[test]
fn rollouts_and_failures_elsewhere_are_those_of_other_targets() {
    let test = test_stores();
    deployment("web", 1, "01", FOLLOWED).put(&test.stores);
    deployment("api", 1, "01", FOLLOWED).put(&test.stores);
    release("web", "v1", 1, &rolling("Rolling", None)).put(&test.stores);
    release("api", "v1", 2, &rolling("Rolling", None)).put(&test.stores);
    release("job", "v2", 3, &rolling("Failed", Some("Failed"))).put(&test.stores);

    let snapshot = test.snapshot_of("web");
    let rolling: Vec<_> = snapshot.rolling_elsewhere.iter().map(|target| &*target.name).collect();
    assert_eq!(rolling, ["api"]);
    assert_eq!(snapshot.failed_elsewhere, ["v2"]);
}

/// Counts how often waiting targets are woken.
fn count_wake_ups(test: &TestStores) -> Arc<Mutex<u32>> {
    let freed: Arc<Mutex<u32>> = Arc::default();
    let count = freed.clone();
    test.stores.set_wake_waiting(move || *count.lock().unwrap() += 1);
    freed
}

#[test]
fn a_rollout_whose_workload_is_gone_frees_its_slot() {
    let test = test_stores();
    let freed = count_wake_ups(&test);
    for name in ["web", "api", "job"] {
        deployment(name, 1, "01", FOLLOWED).put(&test.stores);
        release(name, "v1", 1, &rolling("Rolling", None)).put(&test.stores);
    }
    assert_eq!(test.snapshot_of("web").rolling_elsewhere.len(), 2);

    test.stores.remove(DEPLOYMENT, &id("api"));
    assert_eq!(test.snapshot_of("web").rolling_elsewhere.len(), 1);
    deployment("job", 2, "01", &[]).put(&test.stores);
    assert!(test.snapshot_of("web").rolling_elsewhere.is_empty());
    assert_eq!(*freed.lock().unwrap(), 2, "others may go on, and hear so");

    deployment("other", 1, "01", &[]).put(&test.stores);
    test.stores.remove(DEPLOYMENT, &id("other"));
    assert_eq!(*freed.lock().unwrap(), 2, "what nobody follows concerns nobody");
}

#[test]
fn waiting_targets_are_woken_when_a_rollout_ends() {
    let test = test_stores();
    let freed = count_wake_ups(&test);
    release("web", "v1", 1, &rolling("Rolling", None)).put(&test.stores);

    release("web", "v1", 2, &rolling("Rolling", None)).put(&test.stores);
    assert_eq!(*freed.lock().unwrap(), 0);
    release("web", "v1", 3, &rolling("Baking", None)).put(&test.stores);
    assert_eq!(*freed.lock().unwrap(), 1, "a complete rollout takes no place");

    release("web", "v1", 4, &rolling("Healthy", Some("Healthy"))).put(&test.stores);
    assert_eq!(*freed.lock().unwrap(), 2, "a success elsewhere counts");
}

fn rollback(target: &str, name: &str, version: u32, status: &Value) -> Rollback {
    serde_json::from_value(json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "Rollback",
        "metadata": {
            "name": name, "namespace": "shop", "uid": format!("uid-{name}"),
            "resourceVersion": version.to_string(),
        },
        "spec": {
            "toReleaseRef": {"target": target}, "reason": "because",
            "initiatedBy": {"principal": "alice", "type": "user"},
        },
        "status": status,
    }))
    .unwrap()
}

impl TestStores {
    fn unfollowed(&self, target: &str) -> Vec<String> {
        let snapshot = self.stores.snapshot(&Key::Target(id(target)));
        if snapshot.workload.is_some() || snapshot.release_target.is_some() {
            return Vec::new();
        }
        snapshot.rollbacks.iter().map(|rollback| rollback.metadata.name.clone().unwrap()).collect()
    }
}

#[test]
fn a_rollback_of_a_target_without_a_workload_is_queued_under_that_target() {
    let test = test_stores();
    release("web", "v1", 1, &json!({})).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"]);
    rollback("web", "back", 2, &json!({})).put(&test.stores);
    assert_eq!(test.enqueued(), ["target shop/web"]);
    assert_eq!(test.unfollowed("web"), ["back"]);

    deployment("shop", 3, "01", AS_WEB).put(&test.stores);
    assert!(test.unfollowed("web").is_empty(), "somebody has it now");
    test.enqueued();
    test.stores.remove(DEPLOYMENT, &id("shop"));
    assert_eq!(test.unfollowed("web"), ["back"]);
}

#[test]
fn the_record_of_an_operator_with_another_prefix_is_left_alone() {
    let test = test_stores();
    let mut record = target("web", "web");
    let status = record.status.as_mut().unwrap();
    status.annotation_prefix = Some("other.example".to_owned());
    record.clone().put(&test.stores);
    assert!(test.former("web").is_empty());

    record.status.as_mut().unwrap().annotation_prefix = Some("belay.dev".to_owned());
    record.metadata.resource_version = Some("2".to_owned());
    record.put(&test.stores);
    assert_eq!(test.former("web").len(), 1, "it is followed no more");
}

#[test]
fn rollbacks_wait_for_a_release_target_and_are_queued_when_it_is_deleted() {
    let test = test_stores();
    target("web", "other").put(&test.stores);

    rollback("web", "back", 2, &json!({})).put(&test.stores);
    assert!(test.unfollowed("web").is_empty());
    test.enqueued();
    test.stores.remove(Kind::ReleaseTarget, &id("web"));
    assert_eq!(test.enqueued(), ["target shop/web"]);
    assert_eq!(test.unfollowed("web"), ["back"]);
}

#[rstest::rstest]
#[case::at_rest(json!({}), 0, &[])]
#[case::rolling(json!({"active": "web-old", "candidates": [{"tag": "v3"}]}), 1, &["v3"])]
#[case::blocked(json!({"blocked": [{"from": "v2", "reason": "RolloutFailed"}]}), 0, &["v2"])]
fn until_releases_are_listed_other_targets_count_at_their_worst(
    #[case] changes: Value,
    #[case] rolling: usize,
    #[case] failed: &[&str],
) {
    let test = TestStores { stores: listing_stores(Box::new(|_, _| {})), enqueued: Arc::default() };
    deployment("api", 1, "01", FOLLOWED).put(&test.stores);
    deployment("web", 1, "01", &[("repo", "acme/web"), ("release", "web-new")]).put(&test.stores);
    assert_eq!(test.snapshot_of("api").accuracy_elsewhere, Accuracy::Unknown, "web has no status");

    let mut status = json!({"active": "web-new"});
    status.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let status = serde_json::from_value(status).unwrap();
    ReleaseTarget { status, ..target("web", "web") }.put(&test.stores);
    let snapshot = test.snapshot_of("api");
    assert_eq!(
        (snapshot.accuracy_elsewhere, snapshot.rolling_elsewhere.len()),
        (Accuracy::AtWorst, rolling)
    );
    assert_eq!(snapshot.failed_elsewhere, failed);

    test.stores.finish_release_list();
    let snapshot = test.snapshot_of("api");
    assert_eq!(
        (snapshot.accuracy_elsewhere, snapshot.failed_elsewhere.len()),
        (Accuracy::Exact, 0)
    );
}

fn unreadable(object: Value) -> Unreadable {
    let metadata = serde_json::from_value(object["metadata"].clone()).unwrap();
    Unreadable { metadata, json: object, error: serde::de::Error::custom("no time") }
}

#[rstest]
#[case::corrected(|stores: &Stores, good: Release| {
    stores.follow(Kind::Release, Watched::Changed(good.into()));
})]
#[case::deleted(|stores: &Stores, good: Release| {
    stores.follow(Kind::Release, Watched::Deleted(&good.metadata));
})]
#[case::no_longer_listed(|stores: &Stores, _| {
    stores.follow(Kind::Release, Watched::ListRequested);
    stores.follow(Kind::Release, Watched::ListEnded("9"));
})]
fn an_unreadable_release_stops_only_its_group_and_is_not_taken_for_deleted(
    #[case] end: fn(&Stores, Release),
    #[values(false, true)] was_stored: bool,
) {
    let test = test_stores();
    let stores = &test.stores;
    for (name, group) in [("web", "shop"), ("worker", "shop"), ("other", "")] {
        deployment(name, 1, "01", &[("repo", "acme/web"), ("group", group)]).put(stores);
    }
    let good = |version| release("web", "v1", version, &json!({}));
    if was_stored {
        good(2).put(stores);
    }
    let stopped = || ["web", "worker", "other"].map(|name| test.snapshot_of(name).unreadable.len());

    let bad = unreadable(json!(good(3)));
    stores.follow(Kind::Release, Watched::BecameUnreadable(&bad));
    stores.follow(Kind::Release, Watched::ListRequested);
    stores.follow(Kind::Release, Watched::ListedUnreadable(&bad));
    stores.follow(Kind::Release, Watched::ListEnded("3"));
    assert_eq!(stopped(), [1, 1, 0]);
    assert_eq!(test.snapshot_of("web").unreadable, ["the Release web-v1 cannot be read: no time"]);
    assert_eq!(stores.release("shop", "web-v1").is_some(), was_stored);

    test.enqueued();
    end(stores, good(4));
    assert_eq!(stopped(), [0, 0, 0]);
    assert!(test.enqueued().contains(&"target shop/worker".to_owned()));
}

#[rstest]
#[case(DEPLOYMENT, json!({}))]
#[case(Kind::ReleaseTarget, json!({}))]
#[case(Kind::Rollback, json!({ "toReleaseRef": { "target": "web" } }))]
#[case(Kind::Policy, json!({ "targetName": "web" }))]
#[case(Kind::AnalysisRun, json!({}))]
fn an_unreadable_object_of_any_kind_finds_its_target(#[case] kind: Kind, #[case] spec: Value) {
    let stores = test_stores().stores;
    let owner = json!({ "apiVersion": "", "kind": "Release", "name": "web-1", "uid": "r" });
    let metadata = json!({
        "name": "web", "namespace": "shop", "ownerReferences": [owner],
        "annotations": { "belay.dev/repo": "acme/web" },
    });
    let bad = unreadable(json!({ "metadata": metadata, "spec": spec }));
    stores.follow(kind, Watched::BecameUnreadable(&bad));

    let snapshot = stores.snapshot(&Key::Target(id("web")));
    assert_eq!(snapshot.unreadable, [format!("the {kind} web cannot be read: no time")]);
    assert_eq!(snapshot.workload.is_some(), kind == DEPLOYMENT);
    assert_eq!(snapshot.release_target.is_some(), kind == Kind::ReleaseTarget);
}
