//! Asks the rules whether this run, or a later update, would skip a migration.

use std::collections::BTreeSet;

use belay_api::annotations::{AnnotationKey, Hooks};
use belay_render_rules::{
    ImageDecision, Settings,
    chart::{Chart, ChartWorkload},
    kept::{self, Following},
    problem::Problem,
    refusal::{Downgrade, NewVersion},
};
use belay_workload::annotations::stops_updates;

use crate::{
    helm::{Parent, dry_run::NoDryRun},
    program::{
        decide::{Decisions, classify_tag},
        read::{
            HookSource, RelatedObjects, Run,
            chart::{install_hooks, record_of_hidden_hooks},
        },
    },
    report::{Report, SkippedMigration},
};

pub(super) fn find_refusals(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
    report: &mut Report,
) -> Vec<Problem> {
    let mut refusals = check_hooks(run, related, decisions, chart);
    refusals.extend(check_install_hooks(run, related, decisions, chart));
    refusals.extend(check_new_versions(run, related, decisions, chart, report));
    refusals
}

fn check_hooks(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
) -> Vec<Problem> {
    let source = HookSource::find(run, &related.dry_run);
    let has_earlier_hooks = matches!(source, HookSource::LastRevision(_));
    let may_deploy =
        run.context.is_deploying() || matches!(run.context.parent, Parent::Hidden { .. });
    // The last revision's hooks say nothing about manifests that are only printed.
    if has_earlier_hooks && !may_deploy && !run.context.is_preview() {
        return Vec::new();
    }

    let live = run.non_hook_workloads().filter(|workload| !workload.followed_now.is_empty());
    let live: BTreeSet<_> = live.map(ToString::to_string).collect();
    let exists = |workload: &ChartWorkload| live.contains(&workload.to_string());
    let settings = Settings { has_earlier_hooks, ..run.settings.clone() };

    let mut refusals = chart.refuse_skipped_hooks(exists, &settings);
    if refusals.is_empty() && may_deploy && !source.is_proof() {
        let why = related.dry_run.as_ref().and_then(|result| result.as_ref().err());
        let why = why.filter(|why| **why != NoDryRun::NoHelm).map(ToString::to_string);
        refusals = chart.refuse_unseen_hooks(why.as_deref());
    }
    if record_of_hidden_hooks(run, related).is_some_and(|record| !record.uses_belay_image()) {
        refusals.extend(chart.refuse_hidden_hooks(&decisions.kept, &settings));
    }
    refusals
}

/// A reinstall starts the version that ran last, while Helm 3 gives its hooks the chart's.
fn check_install_hooks(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
) -> Vec<Problem> {
    if !run.settings.helm_hides_hooks || !run.observed.is_install() {
        return Vec::new();
    }
    let Some(dry_run) = &related.dry_run else { return Vec::new() };
    let hooks = dry_run.as_ref().ok().map(|record| install_hooks(run, record));

    let refusals = decisions.kept.iter().filter_map(|image| {
        let workload = chart.workloads.find(image.object_name())?;
        let downgrade = Downgrade::find(&image.chart, &image.live, &image.order)?;
        if chart.says(workload, Hooks::Skip) || chart.says(workload, Hooks::None) {
            return None;
        }

        let hook = match &hooks {
            Some(hooks) => Some(hooks.iter().find(|hook| workload.shares_image_with(hook))?),
            None => None,
        };
        let refusal = downgrade.refuse_install_hook(image.object_name(), hook, &run.settings);
        Some(refusal.in_group(image.group.as_deref()))
    });
    refusals.collect()
}

/// Reports each image that replaces a running one, and refuses it if its migration would not run.
fn check_new_versions(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
    report: &mut Report,
) -> Vec<Problem> {
    let targets: Vec<_> = decisions.pods.iter().map(|pod| pod.workload.target_name()).collect();
    let may_skip = run.context.cli.skip_migration;

    let mut versions = Vec::new();
    let mut accepted = Vec::new();
    for (pod, target) in decisions.pods.iter().zip(&targets) {
        let workload = pod.workload;
        for (container, verdict) in pod.containers() {
            if verdict.decision != ImageDecision::Pass {
                continue;
            }
            let running = workload
                .live_image(container)
                .or_else(|| workload.image_before_rename(container, &pod.order));
            let Some(running) = running else { continue };

            let mut waived = None;
            if workload.following(container) != Following::No
                && !workload.is_only_observed()
                && let Some(image) = container.image.as_deref().filter(|image| *image != running)
                && let Some(target) = target
                && let Some(in_chart) = chart.workloads.find(workload.object_name())
            {
                let version = NewVersion {
                    workload: in_chart,
                    chart: image.trim(),
                    running,
                    chart_tag: classify_tag(related, workload, container, running),
                    order: &pod.order,
                    releases: related.releases_of(workload),
                    target,
                    has_target: workload
                        .live()
                        .is_some_and(|live| live.annotation(AnnotationKey::Repo).is_some()),
                };
                let skipped = chart.skipped_migration(&version, &run.settings);
                report
                    .skipped_migrations
                    .extend(skipped.map(|name| describe_skipped(name, &version)));
                waived = skipped.filter(|_| may_skip);
                versions.push(version);
            }

            if verdict.is_accepted || waived.is_some() {
                let question = workload.question(container);
                let hold = workload.upcoming_annotation(AnnotationKey::Hold);
                let is_held = hold.is_some_and(stops_updates);
                let acceptance =
                    kept::report_acceptance(&question, running, waived, is_held, &pod.order);
                accepted.push(acceptance.in_group(workload.group()));
            }
        }
    }
    report.add_problems(accepted, run.wording());

    // Helm 3 shows a preview no hooks, so only the upgrade itself can tell whether one migrates.
    if may_skip || (run.context.is_preview() && !run.is_helm_4) {
        return Vec::new();
    }
    chart.refuse_skipped_migrations(&versions, &run.settings)
}

fn describe_skipped(cron_job: &str, version: &NewVersion<'_>) -> SkippedMigration {
    let ChartWorkload { kind, namespace, name, .. } = version.workload;
    SkippedMigration {
        cron_job: cron_job.to_owned(),
        kind: kind.clone(),
        namespace: namespace.clone(),
        name: name.clone(),
        image: version.chart.to_owned(),
    }
}
