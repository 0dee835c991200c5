//! Collects the chart's workloads and hooks, for the rules that look at it as a whole.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, Checked},
};
use belay_connect::file;
use belay_render_rules::{
    chart::{Chart, ChartWorkload, Runs, Workloads, images_in, is_read_by_operator},
    kept::KeptImage,
    record::Record,
};
use belay_workload::LiveContainer;
use memchr::memmem::Finder;
use serde_json::Value;

use super::{HookSource, RelatedObjects, Run, TargetKey, Workload, related::mentions_a_job};
use crate::{cluster::ObjectRef, scan::HOOK_ANNOTATION};

/// Returns `None` for a chart that has nothing to do with Belay, which is not worth parsing.
pub(crate) fn collect_workloads(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    keeps_an_image: bool,
) -> Option<Workloads> {
    let is_of_interest =
        keeps_an_image || mentions_belay(run) || run.workloads.iter().any(Workload::is_annotated);
    if run.context.cli.offline || !is_of_interest {
        return None;
    }

    let mut workloads = rendered_workloads(run, related);
    // A preview may be of the very upgrade that removes a hook, so the last revision's do not
    // count.
    if !run.context.is_preview() {
        let record = HookSource::find(run, &related.dry_run).record();
        let hidden = record.into_iter().flat_map(|record| &record.upgrade_hooks);
        workloads.extend(hidden.flat_map(|manifest| parse_hooks(run, manifest)));
    }
    Some(workloads.into())
}

pub(crate) fn view<'a>(run: &Run<'a>, workloads: &'a Workloads) -> Chart<'a> {
    Chart {
        workloads,
        prefix: &run.context.cli.annotation_prefix,
        release: run.observed.release.as_deref(),
        applier: run.settings.applier,
    }
}

/// The versions of an image's target that wait for an approval, if they were read.
pub(crate) fn unapproved<'r>(related: &'r RelatedObjects<'_>, image: &KeptImage) -> &'r [String] {
    let name = image.target.clone().unwrap_or_default();
    let target = TargetKey { namespace: image.namespace.clone(), name };
    related.unapproved.get(&target).map_or(&[], Vec::as_slice)
}

pub(crate) fn mentions_belay(run: &Run<'_>) -> bool {
    let prefix = &run.context.cli.annotation_prefix;
    Finder::new(&format!("{prefix}/")).find(run.manifest.input).is_some()
}

/// The record with the hooks that Helm 3 will run with the chart's images.
pub(crate) fn record_of_hidden_hooks<'a>(
    run: &Run<'a>,
    related: &'a RelatedObjects<'_>,
) -> Option<&'a Record> {
    if !run.settings.helm_hides_hooks || !run.settings.is_any_followed {
        return None;
    }
    HookSource::find(run, &related.dry_run).record()
}

/// The objects of this run that have a pod template.
fn rendered_workloads(run: &Run<'_>, related: &RelatedObjects<'_>) -> Vec<ChartWorkload> {
    let Run { context, manifest, observed, .. } = run;
    let prefix = &context.cli.annotation_prefix;
    let mut workloads: Vec<_> =
        run.non_hook_workloads().map(|workload| from_scanned(workload, prefix)).collect();

    // The scan skips hooks, other kinds and arguments, so documents that may have any are parsed.
    // A CRD may mention any of these words in its schema.
    let containers = Finder::new("containers");
    let words = [HOOK_ANNOTATION, "ScaledJob", "Rollout", "suspend"].map(Finder::new);
    let definition = Finder::new("CustomResourceDefinition");
    let parsed = manifest.parse_objects(|body| {
        containers.find(body).is_some()
            && definition.find(body).is_none()
            && (words.iter().any(|word| word.find(body).is_some())
                || mentions_a_job(body)
                || may_have_image_argument(body))
    });

    let positions: BTreeMap<_, _> =
        run.non_hook_workloads().map(Workload::object_name).zip(0..).collect();

    // Hooks and other kinds are not in the list yet. Any other workload is, and lacks only the
    // images in its arguments.
    for object in &parsed.objects {
        let other = ChartWorkload::from_object(&object.value, &observed.namespace, prefix);
        let Some(mut other) = other else { continue };
        if matches!(other.runs, Runs::AsJob | Runs::AsNewJob) {
            other.runs = when_job_runs(run, related, &workloads, &other, &object.value);
        }

        if other.runs != Runs::Always || matches!(&*other.kind, "ScaledJob" | "Rollout") {
            workloads.push(other);
        } else if let Some(scanned) =
            positions.get(&other.object_name()).and_then(|&position| workloads.get_mut(position))
        {
            scanned.argument_images = other.argument_images;
            scanned.is_suspended = other.is_suspended;
        }
    }
    workloads
}

/// Tells from the cluster whether upgrades create a Job anew. `workloads` begins with the run's
/// own, in their order.
fn when_job_runs(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    workloads: &[ChartWorkload],
    job: &ChartWorkload,
    object: &Value,
) -> Runs {
    // kubectl has no upgrades. Whoever adds a Job to a file means that one run.
    if run.is_pipe {
        return Runs::Once;
    }

    let beside: Vec<_> = run
        .non_hook_workloads()
        .zip(workloads)
        .filter(|(workload, _)| workload.live().is_some())
        .filter(|(_, in_chart)| in_chart.is_annotated() && in_chart.shares_image_with(job))
        .map(|(workload, _)| workload)
        .collect();
    if beside.is_empty() {
        return Runs::AsJob;
    }
    if job.runs == Runs::AsNewJob {
        return Runs::AsNewJob;
    }

    // A name may have a hash of the image, and then stays while the tag does.
    let had_hook = beside.iter().any(|workload| workload.live_checked() == Some(Checked::Hook));
    match does_job_exist(run, related, object) {
        Some(false) => Runs::AsNewJob,
        Some(true) if !had_hook => Runs::Once,
        _ => Runs::AsJob,
    }
}

/// Returns `None` if neither the Job nor Helm's records could be read.
fn does_job_exist(run: &Run<'_>, related: &RelatedObjects<'_>, object: &Value) -> Option<bool> {
    let wanted = ObjectRef::from_object(object, &run.observed.namespace);
    let read = related.jobs.iter().find(|job| run.observed.object_ref(&job.rendered) == wanted);
    if let Some(Ok(live)) = read.map(|job| &job.live) {
        return Some(live.is_some());
    }

    run.revisions.history.as_ref().ok()?;
    Some(!run.revisions.find_all(object).is_empty())
}

fn from_scanned(workload: &Workload<'_>, prefix: &AnnotationPrefix) -> ChartWorkload {
    let scanned = workload.scanned;
    let mut settings = scanned.annotations.clone();
    settings.retain(|name, _| is_read_by_operator(prefix, name));
    let by_hand = set_by_hand(workload);
    settings.extend(by_hand.clone());

    let containers = scanned.containers.iter().map(|container| LiveContainer {
        name: container.full_name(),
        image: container.image.clone().unwrap_or_default(),
    });
    ChartWorkload {
        kind: scanned.kind.to_string(),
        namespace: workload.namespace.to_owned(),
        name: scanned.name.clone().unwrap_or_default(),
        runs: Runs::Always,
        settings,
        set_by_hand: by_hand.into_keys().collect(),
        containers: containers.collect(),
        argument_images: Vec::new(),
        is_updated: workload.is_updated(),
        is_suspended: false,
    }
}

/// Whether a document names an image outside an `image` field. This spares most documents a full
/// parse.
fn may_have_image_argument(document: &[u8]) -> bool {
    String::from_utf8_lossy(document).lines().any(|line| {
        let is_image_field = line.trim_start_matches([' ', '-']).starts_with("image:");
        !is_image_field && images_in(line).next().is_some()
    })
}

/// The live settings that outlast the upgrade, whatever the chart says.
fn set_by_hand(workload: &Workload<'_>) -> BTreeMap<String, String> {
    let kept = AnnotationKey::of_workloads().filter_map(|key| {
        let value = workload.upcoming_annotation(key)?;
        let in_chart = workload.scanned.annotations.get(key.as_str());
        in_chart.is_none_or(|chart| chart != value).then(|| (key.to_string(), value.to_owned()))
    });
    kept.collect()
}

pub(crate) fn parse_hooks(run: &Run<'_>, manifest: &str) -> Vec<ChartWorkload> {
    let objects = file::parse_objects(manifest.as_bytes()).unwrap_or_default();
    let namespace = &run.observed.namespace;
    let prefix = &run.context.cli.annotation_prefix;
    objects
        .iter()
        .filter_map(|object| ChartWorkload::from_object(object, namespace, prefix))
        .collect()
}

/// The chart of the deployed revision, as far as `belay` saw it then.
pub(crate) fn deployed_workloads(run: &Run<'_>, next: &[ChartWorkload]) -> Vec<ChartWorkload> {
    let Run { context, observed, revisions, settings, .. } = run;
    let Some(record) = observed.deployed_record() else { return Vec::new() };
    if !record.is_deployed() {
        return Vec::new();
    }
    let Ok(history) = &revisions.history else { return Vec::new() };

    let next: BTreeMap<_, _> =
        next.iter().map(|workload| ((&*workload.kind, &*workload.name), workload)).collect();
    let rendered: BTreeMap<_, _> = run
        .non_hook_workloads()
        .map(|workload| ((workload.scanned.kind.as_str(), workload.name()), workload))
        .collect();

    let mut workloads = Vec::new();
    for previous in history.current_objects() {
        let ObjectRef { kind, name, .. } = ObjectRef::from_object(previous.object(), "");
        let key = (kind, name);
        let prefix = &context.cli.annotation_prefix;
        let Some(mut workload) =
            ChartWorkload::from_revision(previous, next.get(&key).copied(), prefix)
        else {
            continue;
        };
        // That revision has said what there was to say about its Jobs.
        if workload.runs == Runs::AsJob {
            workload.runs = Runs::AsNewJob;
        }
        if let Some(rendered) = rendered.get(&key) {
            workload.settings.append(&mut set_by_hand(rendered));
        }
        workloads.push(workload);
    }

    // At a first install, Helm 3 had no record to find the hooks in.
    if !settings.helm_hides_hooks || record.revision > 1 {
        workloads
            .extend(record.upgrade_hooks.iter().flat_map(|manifest| parse_hooks(run, manifest)));
    }
    workloads
}
