//! Refuses a run that would start the wrong version, skip its migration or lose a setting.

use belay_render_rules::{chart::Chart, kept::KeptImage, refusal::Refusal};

use super::{downgrade, migration, newline, replacement};
use crate::{
    program::{
        decide::Decisions,
        process::error::RunError,
        read::{Reader, RelatedObjects, Run, chart::unapproved},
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
    let mut refusals = downgrade::find_older_images(run, related, decisions);
    refusals.extend(downgrade::find_renamed(run, reader, decisions, report));
    if let Some(chart) = chart {
        refusals.extend(check_images(run, related, decisions, chart));
        refusals.extend(migration::find_refusals(run, related, decisions, chart, report));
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
    // A pipe that does not know what the file said last time cannot tell a request from an old
    // file, unless the version is new.
    let can_tell =
        |image: &&KeptImage| !run.is_pipe || image.earlier.is_some() || image.is_new_version();
    let kept: Vec<_> = decisions.kept.iter().filter(can_tell).cloned().collect();
    chart.refuse_ignored_images(&kept, |image| unapproved(related, image), &run.settings)
}
