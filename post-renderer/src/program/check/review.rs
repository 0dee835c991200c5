//! Has the rules review the chart as a whole: which settings will not work, and which parts of an
//! application get another version than the rest.

use belay_render_rules::{chart::Chart, kept, review::skew};

use super::chart::{
    deployed_workloads, mentions_belay, parse_hooks, record_of_hidden_hooks, unapproved,
};
use crate::{
    program::{
        decide::Decisions,
        read::{RelatedObjects, Run},
    },
    report::{Report, SkippedMigration},
};

/// Adds the advice about the whole chart to the report.
pub(super) fn review_chart(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
    report: &mut Report,
) {
    let kept = &decisions.kept;
    let mut advice = Vec::new();
    if let Some(record) = record_of_hidden_hooks(run) {
        // A hook that gets its image from the library chart `belay-image` needs no warning, because
        // that chart looks up the live image itself.
        let manifests = record.upgrade_hooks.iter();
        let hooks = manifests
            .filter(|manifest| record.hooks_with_chart_image.contains(manifest))
            .flat_map(|manifest| parse_hooks(run, manifest));
        advice.extend(hooks.filter_map(|hook| skew::describe_hidden_hook(&hook, kept)));
    }

    let overrides = chart.find_overrides(kept, |image| unapproved(related, image), &run.settings);
    // The operator itself reports on settings that were all made with kubectl. Treating the chart
    // as unchanged suppresses their hints.
    let earlier_workloads = || {
        if mentions_belay(run) {
            deployed_workloads(run, chart.workloads)
        } else {
            chart.workloads.to_vec()
        }
    };
    advice.extend(chart.build_advice(kept, overrides, earlier_workloads));

    for advice in advice {
        report.advise(advice);
    }
    report_acceptances(run, decisions, chart, report);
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
