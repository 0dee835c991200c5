//! Step 4: looks for harm in what Helm is about to apply. Some checks send dry runs.

mod newline;
mod record_size;
mod rename;
mod replacement;
mod review;
mod rollback;
mod rollout;
mod stale;
mod validate;

pub(super) use self::{
    rollback::{AvoidedFailure, describe_deletion_of_all},
    validate::give_up_invalid_values,
};
use crate::{
    program::{
        decide::Decisions,
        process::error::RunError,
        read::{Reader, RelatedObjects, Run},
    },
    report::Report,
};

/// Runs the checks that need the edited manifests. Most of them only warn. Returns what to say
/// if an image cannot be lent after all.
pub(super) fn check_output(
    run: &Run<'_>,
    reader: &Reader,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    output: &[u8],
    report: &mut Report,
) -> Result<Vec<AvoidedFailure>, RunError> {
    let avoided =
        rollback::RollbackCheck { run, reader, related, decisions }.check(output, report)?;
    report.warn(record_size::find_warning(run.observed, &decisions.fields, output));
    // Only Helm 4 cuts the last newline off a document before it runs a post-renderer.
    if run.is_helm_4 {
        report.warn(newline::find_warnings(run));
    }
    report.warn(replacement::find_warnings(run));
    rename::check(run, reader, decisions, report);
    review::review_chart(run, related, decisions, report);
    report.hint(rollout::find_hints(run, decisions));
    Ok(avoided)
}
