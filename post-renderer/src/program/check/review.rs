//! Has the rules review the chart as a whole: which settings will not work, and which parts of an
//! application get another version than the rest.

use std::collections::BTreeMap;

use belay_connect::file;
use belay_render_rules::{
    chart::{Chart, ChartWorkload, Runs, images_in},
    kept::{self, KeptImage},
    review::skew,
};
use belay_workload::{LiveContainer, is_setting};
use memchr::memmem::Finder;

use crate::{
    cluster::ObjectRef,
    program::{
        decide::Decisions,
        read::{self, RelatedObjects, Run, TargetKey},
    },
    report::{Report, SkippedMigration},
    scan::HOOK_ANNOTATION,
};

/// Adds the advice about the whole chart to the report.
pub(super) fn review_chart(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    report: &mut Report,
) {
    let Run { context, manifest, observed, settings, .. } = run;
    let kept = &decisions.kept;
    let prefix = &context.cli.annotation_prefix;
    let mentions_belay = Finder::new(&format!("{prefix}/")).find(manifest.input).is_some();
    let is_followed =
        run.non_hook_workloads().any(|workload| workload.followed_containers().next().is_some());
    let is_of_interest = mentions_belay || is_followed || !kept.is_empty();
    if context.cli.offline || !is_of_interest {
        return;
    }

    let mut workloads = rendered_workloads(run);
    // Helm 3 shows a post-renderer no hooks, but those of the deployed revision are in its record.
    let mut advice = Vec::new();
    if settings.helm_hides_hooks
        && is_followed
        && let Some(record) = observed.deployed_record()
    {
        for manifest in &record.upgrade_hooks {
            let hooks = parse_hooks(run, manifest);
            // A hook that gets its image from the library chart `belay-image` needs no warning,
            // because that chart looks up the live image itself.
            if record.hooks_with_chart_image.contains(manifest) {
                advice
                    .extend(hooks.iter().filter_map(|hook| skew::describe_hidden_hook(hook, kept)));
            }
            workloads.extend(hooks);
        }
    }

    let chart = Chart {
        workloads: &workloads,
        prefix,
        release: observed.release.as_deref(),
        applier: settings.applier,
    };
    let unapproved = |image: &KeptImage| {
        let name = image.target.clone().unwrap_or_default();
        let target = TargetKey { namespace: image.namespace.clone(), name };
        related.unapproved.get(&target).map_or(&[][..], Vec::as_slice)
    };
    let overrides = chart.find_overrides(kept, unapproved, settings);

    // The operator itself reports on settings that were all made with kubectl. Treating the chart
    // as unchanged suppresses their hints.
    let earlier_workloads =
        || if mentions_belay { deployed_workloads(run, &workloads) } else { workloads.clone() };
    advice.extend(chart.build_advice(kept, overrides, earlier_workloads));
    for advice in advice {
        report.advise(advice);
    }
    report_acceptances(run, decisions, chart, report);
}

/// The objects of this run that have a pod template.
fn rendered_workloads(run: &Run<'_>) -> Vec<ChartWorkload> {
    let Run { context, manifest, observed, .. } = run;
    let mut workloads: Vec<_> = run.non_hook_workloads().map(from_scanned).collect();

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

    let prefix = &context.cli.annotation_prefix;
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

fn from_scanned(workload: &read::Workload<'_>) -> ChartWorkload {
    let scanned = workload.scanned;
    let mut settings = scanned.annotations.clone();
    settings.retain(|name, _| is_setting(name));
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

fn set_by_hand(workload: &read::Workload<'_>) -> BTreeMap<String, String> {
    workload.set_by_hand().map(|(key, value)| (key.to_string(), value.to_owned())).collect()
}

fn parse_hooks(run: &Run<'_>, manifest: &str) -> Vec<ChartWorkload> {
    let objects = file::parse_objects(manifest.as_bytes()).unwrap_or_default();
    let namespace = &run.observed.namespace;
    let prefix = &run.context.cli.annotation_prefix;
    objects
        .iter()
        .filter_map(|object| ChartWorkload::from_object(object, namespace, prefix))
        .collect()
}

/// The chart of the deployed revision, as far as `belay` saw it then.
fn deployed_workloads(run: &Run<'_>, next: &[ChartWorkload]) -> Vec<ChartWorkload> {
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

/// Reports each image that the user has accepted, and the migration that it skips.
fn report_acceptances(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
    report: &mut Report,
) {
    for pod in &decisions.pods {
        for (container, _) in pod.containers().filter(|(_, verdict)| verdict.is_accepted) {
            let question = pod.workload.question(container);
            let order = &pod.order;
            let running = question
                .live_image()
                .or_else(|| pod.workload.image_before_rename(container, order));
            let Some(running) = running else { continue };

            let workload = chart
                .workloads
                .iter()
                .find(|workload| workload.kind == question.kind && workload.name == question.name);
            let image = question.chart_image.unwrap_or_default().trim();
            let migration = workload
                .and_then(|workload| chart.migration(workload))
                .filter(|_| kept::needs_migration(order, image, running));

            report.skipped_migrations.extend(migration.map(|cron_job| SkippedMigration {
                kind: question.kind.to_owned(),
                namespace: question.namespace.to_owned(),
                name: question.name.to_owned(),
                image: image.to_owned(),
                cron_job: cron_job.to_owned(),
            }));
            let message =
                kept::describe_acceptance(&question, running, migration, order, &run.settings);
            report.hint([message]);
        }
    }
}
