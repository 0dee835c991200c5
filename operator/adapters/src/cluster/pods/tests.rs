//! Tests of the pod cache, and of watches that the API server rejects.

use std::{
    slice::from_ref,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use belay_clock::Clock;
use belay_engine::{
    judge::PodFacts,
    observed::{Fact, WorkloadFacts},
    slim::{Pod, ReplicaSet},
};
use kube::Api;
use rstest::rstest;
use serde_json::{Value, json};

use super::{PodSelector, cache::PodCache, follow::follow};
use crate::cluster::fake::{Scripted, Server};

fn deployment(image: &str, is_observed: bool) -> WorkloadFacts {
    let deployment = serde_json::from_value(json!({
        "metadata": { "name": "web", "uid": "d-1", "generation": 5 },
        "spec": { "selector": {}, "template": { "spec": {
            "initContainers": [{ "name": "migrate", "image": image }],
            "containers": [{ "name": "app", "image": image }, { "name": "log", "image": "l:1" }],
        } } },
        "status": { "observedGeneration": if is_observed { 5 } else { 4 } },
    }))
    .unwrap();
    WorkloadFacts::from_object(&deployment, "belay.dev/release")
}

fn set(uid: &str, revision: &str, image: &str) -> Value {
    json!({
        "metadata": {
            "name": format!("web-{uid}"), "uid": uid,
            "annotations": { "deployment.kubernetes.io/revision": revision },
            "ownerReferences": [{
                "apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "d-1",
                "controller": true,
            }],
        },
        "spec": { "selector": {}, "template": { "spec": {
            "initContainers": [{ "name": "migrate", "image": image }],
            "containers": [{ "name": "app", "image": image }, { "name": "log", "image": "l:1" }],
        } } },
    })
}

fn foreign_set(uid: &str, image: &str) -> Value {
    let mut set = set(uid, "99", image);
    set["metadata"]["ownerReferences"][0]["uid"] = json!("d-0");
    set
}

fn pod(name: &str, set: &str) -> Value {
    json!({
        "metadata": {
            "name": name, "creationTimestamp": "2026-03-01T12:00:00Z",
            "ownerReferences": [{
                "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "s", "uid": set,
                "controller": true,
            }],
        },
        "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
    })
}

fn read<K: serde::de::DeserializeOwned>(objects: &[Value]) -> Vec<K> {
    objects.iter().map(|object| serde_json::from_value(object.clone()).unwrap()).collect()
}

fn cache_with(sets: &[Value], pods: &[Value]) -> PodCache {
    let cache = PodCache::new(Clock::system(), "d-1", || {});
    cache.replace_all(&read::<ReplicaSet>(sets));
    cache.replace_all(&read::<Pod>(pods));
    cache
}

/// Formats the pods' names, with a plus after each new one: `a b+`.
fn pod_names(facts: &Fact<Vec<PodFacts>>) -> String {
    let marked_name = |pod: &PodFacts| format!("{}{}", pod.name, if pod.is_new { "+" } else { "" });
    let pods = facts.get().unwrap();
    pods.iter().map(marked_name).collect::<Vec<_>>().join(" ")
}

#[rstest]
#[case::the_newest_of_these_images("i:2", true, "b c+")]
#[case::before_the_controller_has_renumbered_it("i:1", false, "b+ c")]
#[case::before_the_controller_has_made_it("i:3", false, "b c")]
#[case::rewritten_by_admission("i:3", true, "b c+")]
fn new_pods_are_those_of_the_current_template(
    #[case] image: &str,
    #[case] is_observed: bool,
    #[case] expected: &str,
) {
    // Revisions compare as numbers: 10 is newer than 9.
    let sets = [set("old", "9", "i:1"), set("new", "10", "i:2"), foreign_set("other", "i:3")];
    let cache = cache_with(&sets, &[pod("c", "new"), pod("b", "old"), pod("x", "other")]);
    assert_eq!(pod_names(&cache.facts(&deployment(image, is_observed))), expected);
}

#[test]
fn previous_pods_are_those_of_the_revision_before_the_current_one() {
    let sets = [set("older", "8", "i:1"), set("old", "9", "i:1"), set("new", "10", "i:2")];
    let cache = cache_with(&sets, &[pod("a", "older"), pod("b", "old"), pod("c", "new")]);
    let facts = cache.facts(&deployment("i:2", true));
    let previous = facts.get().unwrap().iter().filter(|pod| pod.is_previous);
    assert_eq!(previous.map(|pod| &pod.name).collect::<Vec<_>>(), ["b"]);
}

#[rstest]
#[case::the_newest_of_equal_images(&["3", "4"], "a b+")]
#[case::no_revision_is_the_oldest(&["", "4"], "a b+")]
fn the_newest_replica_set_with_the_same_images_is_current(
    #[case] numbers: &[&str],
    #[case] pods: &str,
) {
    let sets = [set("one", numbers[0], "i:1"), set("two", numbers[1], "i:1")];
    let cache = cache_with(&sets, &[pod("a", "one"), pod("b", "two")]);
    assert_eq!(pod_names(&cache.facts(&deployment("i:1", true))), pods);
}

#[test]
fn a_replica_set_with_an_extra_container_is_not_current() {
    let mut more = set("more", "2", "i:1");
    let containers = more["spec"]["template"]["spec"]["containers"].as_array_mut().unwrap();
    containers.push(json!({ "name": "side", "image": "s:1" }));
    let cache = cache_with(&[set("one", "1", "i:1"), more], &[pod("a", "one"), pod("b", "more")]);
    assert_eq!(pod_names(&cache.facts(&deployment("i:1", true))), "a+ b");
}

#[test]
fn a_stateful_sets_pod_knows_of_the_eviction_before_it_until_it_is_ready() {
    let set = serde_json::from_value(json!({
        "kind": "StatefulSet", "metadata": { "name": "web", "uid": "d-1" },
        "status": { "updateRevision": "r1" },
    }));
    let set = WorkloadFacts::from_object(&set.unwrap(), "belay.dev/release");
    let cache = cache_with(&[], &[]);
    let earlier_end_after = |uid: &str, status: Value| {
        let mut pod = pod("web-0", "d-1");
        pod["metadata"]["uid"] = uid.into();
        pod["metadata"]["labels"] = json!({ "controller-revision-hash": "r1" });
        pod["metadata"]["ownerReferences"][0]["kind"] = "StatefulSet".into();
        pod["status"] = status;
        let pod = &read::<Pod>(&[pod])[0];

        cache.put(pod);
        let end = cache.facts(&set).get().unwrap()[0].earlier_end.clone();
        cache.remove(pod);
        end.map(|end| end.message)
    };

    let evicted = json!({ "phase": "Failed", "reason": "Evicted", "message": "no disk" });
    let ready = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
    assert_eq!(earlier_end_after("first", evicted), None);
    assert_eq!(earlier_end_after("second", json!({})).as_deref(), Some("no disk"));
    assert_eq!(earlier_end_after("second", ready), None);
}

#[test]
fn nothing_is_known_until_both_kinds_are_listed() {
    let cache = PodCache::new(Clock::system(), "d-1", || {});
    let why =
        |cache: &PodCache| cache.facts(&deployment("i:1", true)).get().unwrap_err().to_owned();
    assert_eq!(why(&cache), "pods have not been listed yet");
    cache.replace_all(&read::<Pod>(&[pod("a", "one")]));
    assert_eq!(why(&cache), "ReplicaSets have not been listed yet");

    cache.replace_all(&read::<ReplicaSet>(&[set("one", "1", "i:1")]));
    assert_eq!(pod_names(&cache.facts(&deployment("i:1", true))), "a+");

    cache.mark_unknown::<Pod>("no".to_owned());
    assert_eq!(why(&cache), "list pods: no");
}

#[test]
fn the_callback_runs_only_for_a_change() {
    let changes = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&changes);
    let cache = PodCache::new(Clock::system(), "d-1", move || {
        count.fetch_add(1, Ordering::Relaxed);
    });
    let changes = || changes.swap(0, Ordering::Relaxed);
    let pods = |objects: &[Value]| read::<Pod>(objects);
    let ready = pod("a", "one");
    let mut unready = ready.clone();
    unready["status"]["conditions"][0]["status"] = json!("False");

    cache.replace_all(&pods(from_ref(&ready)));
    assert_eq!(changes(), 1);
    cache.replace_all(&pods(from_ref(&ready)));
    cache.put(&pods(from_ref(&ready))[0]);
    cache.remove(&pods(&[pod("b", "one")])[0]);
    assert_eq!(changes(), 0, "nothing has changed");
    cache.put(&pods(&[unready])[0]);
    assert_eq!(changes(), 1);
    cache.remove(&pods(&[ready])[0]);
    assert_eq!(changes(), 1);
    cache.mark_unknown::<Pod>("no".to_owned());
    cache.mark_unknown::<Pod>("no".to_owned());
    assert_eq!(changes(), 1);
}

#[rstest]
#[case::labels(
    json!({ "matchLabels": { "app": "web", "tier": "front" } }), Some("app=web,tier=front")
)]
#[case::expressions(
    json!({ "matchExpressions": [{ "key": "app", "operator": "In", "values": ["a", "b"] }] }),
    Some("app in (a,b)")
)]
#[case::nothing(json!({}), None)]
#[case::an_operator_that_is_not_known(
    json!({ "matchExpressions": [{ "key": "app", "operator": "Near", "values": ["a"] }] }), None
)]
fn a_selector_becomes_a_query_or_an_error(#[case] selector: Value, #[case] expected: Option<&str>) {
    let deployment = serde_json::from_value(json!({
        "metadata": { "name": "web", "namespace": "shop", "uid": "d-1" },
        "spec": { "selector": selector, "template": {} },
    }))
    .unwrap();
    let selector = PodSelector::from_workload(&deployment);
    assert_eq!(selector.as_ref().ok().map(|selector| selector.labels.as_str()), expected);
    if let Err(error) = selector {
        let text = error.to_string();
        assert!(text.starts_with("watch the pods of Deployment shop/web: "), "{text}");
    }
}

fn list(pods: &[Value]) -> Scripted {
    Scripted::ok(&json!({
        "apiVersion": "v1", "kind": "PodList", "metadata": { "resourceVersion": "1" },
        "items": pods,
    }))
}

fn forbidden(verb: &str) -> Scripted {
    let message = format!("pods is forbidden: User \"op\" cannot {verb} resource \"pods\"");
    Scripted::refusal(403, "Forbidden", &message, json!({}))
}

#[tokio::test(start_paused = true)]
async fn pods_that_may_not_be_watched_are_listed_instead() {
    let server = Server::answering([
        list(&[pod("a", "one")]),
        forbidden("watch"),
        list(&[pod("a", "one"), pod("b", "one")]),
        forbidden("list"),
        list(&[pod("b", "one")]),
    ]);
    let (sender, mut changes) = tokio::sync::mpsc::unbounded_channel();
    let cache = Arc::new(PodCache::new(Clock::system(), "d-1", move || {
        let _ = sender.send(());
    }));
    cache.replace_all(&read::<ReplicaSet>(&[set("one", "1", "i:1")]));
    changes.recv().await.unwrap();
    let start = tokio::time::Instant::now();
    let api = Api::<Pod>::namespaced(server.client(), "shop");
    let shared = Arc::clone(&cache);
    let _task = tokio::task::JoinSet::from_iter([async move {
        follow(api, "app=web", &shared).await;
    }]);

    let mut facts = Vec::new();
    for _ in 0..4 {
        changes.recv().await.unwrap();
        let known = cache.facts(&deployment("i:1", true));
        let summary = match known.get() {
            Ok(_) => pod_names(&known),
            Err(why) => why.to_owned(),
        };
        facts.push((start.elapsed().as_secs(), summary));
    }

    let refused = "list pods: the API server answered 403: pods is forbidden: User \"op\" cannot \
                   list resource \"pods\"";
    let expected = [(0, "a+"), (10, "a+ b+"), (20, refused), (30, "b+")];
    let expected: Vec<_> = expected.map(|(time, summary)| (time, summary.to_owned())).into();
    assert_eq!(facts, expected);
    assert_eq!(
        cache.limitation().as_deref(),
        Some("the operator has no right to watch pods, and lists them every 10 s")
    );

    let requests = server.requests();
    let count_with = |param: &str| {
        requests.iter().filter(|request| request.query.contains(&param.to_owned())).count()
    };
    assert_eq!(count_with("labelSelector=app%3Dweb"), requests.len());
    assert_eq!(count_with("watch=true"), 1);
}

#[tokio::test(start_paused = true)]
async fn pods_that_may_not_even_be_listed_are_unknown() {
    let server = Server::answering([forbidden("list"), list(&[])]);
    let (sender, mut changes) = tokio::sync::mpsc::unbounded_channel();
    let cache = Arc::new(PodCache::new(Clock::system(), "d-1", move || {
        let _ = sender.send(());
    }));
    cache.replace_all(&read::<ReplicaSet>(&[]));
    changes.recv().await.unwrap();
    let api = Api::<Pod>::namespaced(server.client(), "shop");
    let shared = Arc::clone(&cache);
    let _task = tokio::task::JoinSet::from_iter([async move {
        follow(api, "app=web", &shared).await;
    }]);

    changes.recv().await.unwrap();
    let facts = cache.facts(&deployment("i:1", true));
    assert!(facts.get().unwrap_err().contains("cannot list resource"), "{facts:?}");
    changes.recv().await.unwrap();
    assert_eq!(
        pod_names(&cache.facts(&deployment("i:1", true))),
        "",
        "the right was given meanwhile"
    );
}

#[rstest]
#[case::a_silent_watch(|_: &PodCache| {}, |_: &PodCache| {}, "b+")]
#[case::an_older_event_comes_first(|cache: &PodCache| add(cache, "9"), |_: &PodCache| {}, "b+")]
#[case::an_older_event_comes_late(|_: &PodCache| {}, |cache: &PodCache| add(cache, "9"), "b+")]
#[case::a_newer_event_comes_first(|cache: &PodCache| add(cache, "11"), |_: &PodCache| {}, "a+ c+")]
#[case::a_newer_event_follows(|_: &PodCache| {}, |cache: &PodCache| add(cache, "11"), "b+ c+")]
#[case::the_watch_lists_again(
    |cache: &PodCache| cache.replace_all::<Pod>(&[]), |_: &PodCache| {}, ""
)]
#[tokio::test]
async fn a_refresh_and_the_watch_do_not_undo_each_other(
    #[case] during: fn(&PodCache),
    #[case] after: fn(&PodCache),
    #[case] expected: &str,
) {
    let cache = cache_with(&[set("one", "1", "i:1")], &[pod("a", "one")]);
    let list = json!({ "metadata": { "resourceVersion": "10" }, "items": [pod("b", "one")] });
    let answer = async {
        during(&cache);
        serde_json::from_value(list)
    };
    cache.refresh::<Pod, _>(answer).await.unwrap();
    after(&cache);
    assert_eq!(pod_names(&cache.facts(&deployment("i:1", true))), expected);
}

fn add(cache: &PodCache, version: &str) {
    let mut added = pod("c", "one");
    added["metadata"]["resourceVersion"] = json!(version);
    cache.put(&read::<Pod>(&[added])[0]);
}
