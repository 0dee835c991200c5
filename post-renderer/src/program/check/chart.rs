//! Collects the chart's workloads and hooks, for the rules that look at it as a whole.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, NamedValue as _, annotations::AnnotationKey};
use belay_connect::file;
use belay_render_rules::{
    chart::{Chart, ChartWorkload, Runs, images_in, is_read_by_operator},
    kept::KeptImage,
    record::Record,
};
use belay_workload::LiveContainer;
use memchr::memmem::Finder;

use crate::{
    cluster::ObjectRef,
    program::{
        decide::Decisions,
        read::{self, RelatedObjects, Run, TargetKey},
    },
    scan::HOOK_ANNOTATION,
};

/// Returns `None` for a chart that has nothing to do with Belay, which is not worth parsing.
pub(super) fn workloads_to_review(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
) -> Option<Vec<ChartWorkload>> {
    let is_of_interest =
        mentions_belay(run) || run.settings.is_any_followed || !decisions.kept.is_empty();
    if run.context.cli.offline || !is_of_interest {
        return None;
    }

    let mut workloads = rendered_workloads(run);
    let hidden = record_of_hidden_hooks(run).into_iter().flat_map(|record| &record.upgrade_hooks);
    workloads.extend(hidden.flat_map(|manifest| parse_hooks(run, manifest)));
    Some(workloads)
}

pub(super) fn view<'a>(run: &Run<'a>, workloads: &'a [ChartWorkload]) -> Chart<'a> {
    Chart {
        workloads,
        prefix: &run.context.cli.annotation_prefix,
        release: run.observed.release.as_deref(),
        applier: run.settings.applier,
    }
}

/// The versions of an image's target that wait for an approval, if they were read.
pub(super) fn unapproved<'r>(related: &'r RelatedObjects<'_>, image: &KeptImage) -> &'r [String] {
    let name = image.target.clone().unwrap_or_default();
    let target = TargetKey { namespace: image.namespace.clone(), name };
    related.unapproved.get(&target).map_or(&[], Vec::as_slice)
}

pub(super) fn mentions_belay(run: &Run<'_>) -> bool {
    let prefix = &run.context.cli.annotation_prefix;
    Finder::new(&format!("{prefix}/")).find(run.manifest.input).is_some()
}

/// Helm 3 shows a post-renderer no hooks, but those of the deployed revision are in its record.
pub(super) fn record_of_hidden_hooks<'a>(run: &Run<'a>) -> Option<&'a Record> {
    if !run.settings.helm_hides_hooks || !run.settings.is_any_followed {
        return None;
    }
    run.observed.deployed_record()
}

/// The objects of this run that have a pod template.
fn rendered_workloads(run: &Run<'_>) -> Vec<ChartWorkload> {
    let Run { context, manifest, observed, .. } = run;
    let prefix = &context.cli.annotation_prefix;
    let mut workloads: Vec<_> =
        run.non_hook_workloads().map(|workload| from_scanned(workload, prefix)).collect();

    // The scan skips hooks, other kinds and arguments, so documents that may have any are parsed.
    // A CRD may mention any of these words in its schema.
    let containers = Finder::new("containers");
    let words = [HOOK_ANNOTATION, "ScaledJob", "Rollout"].map(Finder::new);
    let definition = Finder::new("CustomResourceDefinition");
    let parsed = manifest.parse_objects(|body| {
        containers.find(body).is_some()
            && definition.find(body).is_none()
            && (words.iter().any(|word| word.find(body).is_some()) || may_have_image_argument(body))
    });

    let others = parsed.objects.iter().filter_map(|object| {
        ChartWorkload::from_object(&object.value, &observed.namespace, prefix)
    });
    // Hooks and other kinds are not in the list yet. Any other workload is, and lacks only the
    // images in its arguments.
    for other in others {
        if other.runs != Runs::Always || matches!(&*other.kind, "ScaledJob" | "Rollout") {
            workloads.push(other);
        } else if let Some(scanned) =
            workloads.iter_mut().find(|known| known.is_same_object(&other))
        {
            scanned.argument_images = other.argument_images;
        }
    }
    workloads
}

fn from_scanned(workload: &read::Workload<'_>, prefix: &AnnotationPrefix) -> ChartWorkload {
    let scanned = workload.scanned;
    let mut settings = scanned.annotations.clone();
    settings.retain(|name, _| is_read_by_operator(prefix, name));
    settings.append(&mut set_by_hand(workload));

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
        containers: containers.collect(),
        argument_images: Vec::new(),
        is_updated: workload.is_updated(),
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
fn set_by_hand(workload: &read::Workload<'_>) -> BTreeMap<String, String> {
    let kept = AnnotationKey::of_workloads().filter_map(|key| {
        let value = workload.upcoming_annotation(key)?;
        let in_chart = workload.scanned.annotations.get(key.as_str());
        in_chart.is_none_or(|chart| chart != value).then(|| (key.to_string(), value.to_owned()))
    });
    kept.collect()
}

pub(super) fn parse_hooks(run: &Run<'_>, manifest: &str) -> Vec<ChartWorkload> {
    let objects = file::parse_objects(manifest.as_bytes()).unwrap_or_default();
    let namespace = &run.observed.namespace;
    let prefix = &run.context.cli.annotation_prefix;
    objects
        .iter()
        .filter_map(|object| ChartWorkload::from_object(object, namespace, prefix))
        .collect()
}

/// The chart of the deployed revision, as far as `belay` saw it then.
pub(super) fn deployed_workloads(run: &Run<'_>, next: &[ChartWorkload]) -> Vec<ChartWorkload> {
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
