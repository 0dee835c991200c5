//! Decides the annotation `piped`, which remembers what the file said.
//!
//! A pipe has no revisions as Helm has, and kubectl stores only `belay`'s output. The next pipe and
//! the operator both read the annotation. A plain `kubectl apply` removes it by itself.

use belay_render_rules::{mark::FollowedImage, replicas};
use belay_workload::stored::piped::Piped;
use memchr::memmem::Finder;

use super::{Decisions, PodVerdicts};
use crate::{
    program::read::{Run, Workload},
    scan::Object,
};

/// Returns the value for each workload that gets the annotation.
pub(super) fn decide<'a>(
    run: &'a Run<'a>,
    decisions: &Decisions<'_>,
) -> Vec<(&'a Workload<'a>, Piped)> {
    // The operator takes a marked image for one that has just run, which needs the cluster.
    let cli = &run.context.cli;
    if !run.is_pipe || cli.offline || cli.live.is_some() {
        return Vec::new();
    }

    let word = Finder::new("scaleTargetRef");
    let autoscalers = run.manifest.parse_objects(|body| word.find(body).is_some()).objects;
    let with_kept_replicas = decisions.with_kept_replicas();

    let mut values = Vec::new();
    for workload in run.non_hook_workloads().filter(|workload| workload.key.is_some()) {
        let piped = describe_file(run, workload, decisions.pod_of(workload.object_name()));
        if !piped.images.is_empty()
            || with_kept_replicas.contains(&workload.object_name())
            || is_scaled(run, workload, &autoscalers)
        {
            values.push((workload, piped));
        }
    }
    values
}

fn describe_file(run: &Run<'_>, workload: &Workload<'_>, pod: Option<&PodVerdicts<'_>>) -> Piped {
    let replicas = workload.scanned.replicas.as_ref().and_then(|text| text.parse().ok());
    let mut piped = Piped { replicas, ..Piped::default() };

    // The guard asks for these even if this pipe ends Belay's updates.
    let followed = pod.map(|pod| pod.followed_images(run)).unwrap_or_default();
    let passed = followed.iter().filter_map(FollowedImage::needs_exception);
    piped.accepted = passed.map(str::to_owned).collect();
    if piped.accepted.is_empty() && workload.followed_containers().next().is_none() {
        return piped;
    }

    for (container, verdict) in pod.into_iter().flat_map(PodVerdicts::containers) {
        let Some(image) = container.image.as_deref().map(str::trim) else { continue };
        piped.images.insert(container.full_name(), image.to_owned());
        if verdict.is_accepted {
            piped.accepted.insert(image.to_owned());
        }
    }
    piped
}

/// Whether the workload needs the mark for its replicas. It has it not only while `belay` replaces
/// the count, or else `kubectl diff` would show a change whenever the autoscaler passes the file's.
fn is_scaled(run: &Run<'_>, workload: &Workload<'_>, autoscalers: &[Object]) -> bool {
    if workload.scanned.replicas.is_none() {
        return false;
    }

    let in_namespace = autoscalers
        .iter()
        .filter(|object| run.observed.object_ref(object).namespace == workload.namespace)
        .map(|object| &object.value);
    let kind = workload.scanned.kind.as_str();
    replicas::find_autoscaler(in_namespace, kind, workload.name()).is_some()
        || workload.piped.as_ref().is_some_and(|earlier| earlier.images.is_empty())
}
