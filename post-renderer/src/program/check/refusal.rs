//! Refuses a run that would start the wrong version, skip its migration or lose a setting.

use belay_render_rules::{
    chart::{Chart, ChartWorkload},
    kept::KeptImage,
    refusal::Refusal,
};

use super::{
    chart::{record_of_hidden_hooks, unapproved},
    downgrade, newline, replacement,
};
use crate::{
    program::{
        decide::Decisions,
        process::error::RunError,
        read::{Reader, RelatedObjects, Run},
    },
    report::Report,
};

/// Names all reasons at once, so that one correction is enough.
pub(super) fn check(
    run: &Run<'_>,
    reader: &Reader,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Option<Chart<'_>>,
    report: &mut Report,
) -> Result<(), RunError> {
    let mut refusals = downgrade::find_unfollowed(run, related, decisions);
    refusals.extend(downgrade::find_renamed(run, reader, decisions, report));
    if let Some(chart) = chart {
        refusals.extend(check_images(run, related, decisions, chart));
        refusals.extend(check_hooks(run, decisions, chart));
        refusals.extend(chart.refuse_settings());
    }
    refusals.extend(replacement::find_refusals(run));
    refusals.extend(newline::check(run, report));

    // Whoever asks for an explanation wants to see all decisions.
    if refusals.is_empty() || run.context.cli.explain {
        report.warn(refusals.iter().map(|refusal| format!("an upgrade is refused: {refusal}")));
        return Ok(());
    }
    Err(RunError::Refused { refusals, applier: run.settings.applier })
}

fn check_images(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
) -> Vec<Refusal> {
    // A pipe that does not know what the file said last time cannot tell a request from an old file.
    let can_tell = |image: &&KeptImage| !run.is_pipe || image.earlier.is_some();
    let kept: Vec<_> = decisions.kept.iter().filter(can_tell).cloned().collect();
    chart.refuse_ignored_images(&kept, |image| unapproved(related, image), &run.settings)
}

fn check_hooks(run: &Run<'_>, decisions: &Decisions<'_>, chart: Chart<'_>) -> Vec<Refusal> {
    if run.is_pipe || run.context.parent.helm().is_some_and(|helm| helm.no_hooks) {
        return Vec::new();
    }

    let exists = |wanted: &ChartWorkload| {
        run.non_hook_workloads()
            .any(|workload| workload.live().is_some() && workload.to_string() == wanted.to_string())
    };
    let mut refusals = chart.refuse_skipped_hooks(exists, &run.settings);
    if record_of_hidden_hooks(run).is_some_and(|record| !record.uses_belay_image()) {
        refusals.extend(chart.refuse_hidden_hooks(&decisions.kept, &run.settings));
    }
    refusals
}
