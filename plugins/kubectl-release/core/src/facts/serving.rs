//! Which versions serve. During a rollout, the workload names the new version long before a pod of
//! that version is ready, and perhaps none ever will be.

use std::collections::BTreeMap;

use belay_api::AnnotationPrefix;
use belay_engine::slim::Pod;

use super::{
    live::describe_version,
    pods::{PodLine, pod_facts},
    snapshot::Snapshot,
};

/// Groups a target's pods by the version of the first container that Belay follows. Returns `None`
/// if they are unknown.
pub fn pods_by_version<'s>(
    snapshot: &'s Snapshot,
    prefix: &AnnotationPrefix,
) -> Option<BTreeMap<String, Vec<&'s Pod>>> {
    let live = snapshot.live(prefix)?;
    let followed = *live.followed(&snapshot.status()?.containers, prefix).first()?;
    let source = live.source(prefix);

    let mut by_version = BTreeMap::<_, Vec<_>>::new();
    for pod in snapshot.pods.value()? {
        let image = image_of(pod, &followed.name.name);
        let version = image.map(|image| describe_version(image, source.as_ref()));
        by_version.entry(version.unwrap_or_default()).or_default().push(pod);
    }
    Some(by_version)
}

/// Returns the versions that have a ready pod. It is `None` if the pods are unknown, or if the
/// workload should have none.
pub fn serving_versions(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Option<Vec<String>> {
    let live = snapshot.live(prefix)?;
    if !live.has_replicas() || live.replicas.wanted == 0 {
        return None;
    }

    let mut by_version = pods_by_version(snapshot, prefix)?;
    by_version.retain(|_, pods| pods.iter().copied().any(serves));
    Some(by_version.into_keys().collect())
}

/// Returns the versions that serve, if the workload's own version has no ready pod.
pub fn serving_instead(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Option<Vec<String>> {
    let live = snapshot.live(prefix)?;
    let version = live.followed(&snapshot.status()?.containers, prefix).first()?.version();
    serving_versions(snapshot, prefix).filter(|serving| !serving.contains(&version))
}

fn serves(pod: &Pod) -> bool {
    let facts = pod_facts(pod);
    facts.ready && !facts.deleting && !PodLine::from_pod(pod, &[]).has_problem()
}

fn image_of<'p>(pod: &'p Pod, container_name: &str) -> Option<&'p str> {
    let spec = pod.spec.as_ref()?;
    let mut containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    containers.find(|container| container.name == container_name)?.image.as_deref()
}
