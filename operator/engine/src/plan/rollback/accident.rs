//! Chooses the Release to return to if an accident has replaced a failed or blocked version.
//!
//! Say that the chart has 1.0.0, and Belay has deployed 1.1.0 and then 1.2.0, which has failed and
//! still runs. Helm undoes an upgrade, and so writes 1.0.0. That is no fix, because nobody has
//! chosen 1.0.0, which may be months old. But 1.2.0 is seldom wanted back either.

use belay_api::{Release, annotations::OnFailure, reasons::Rejection};

use super::group::has_group_left;
use crate::{
    history::{has_failed, is_begun_by_helm, is_proven},
    plan::target_view::{Replaced, Target},
};

/// The Release that would run if the accident had not happened, and any rollback had succeeded.
/// Returns `None` if that one is live, or if there is none.
pub(crate) fn release_after_accident<'a>(
    target: &Target<'a>,
    replaced: &Replaced<'a>,
) -> Option<&'a Release> {
    let Replaced { release, activation, .. } = *replaced;
    let force = false;

    // A Rollback stores its destination in the block, before it writes the image.
    let block = target.block_of_run(release, activation.ordinal);
    if let Some(end) = block.and_then(|block| block.to.as_ref()) {
        match target.resolve_destination(release, Some(&target.release_name(&end.tag)), force) {
            Ok(destination) => return Some(destination),
            Err(Rejection::AlreadyActive) => return None,
            Err(_) => {}
        }
    } else if target.settings.on_failure == OnFailure::Stop
        && has_failed(release)
        && !is_begun_by_helm(release, activation)
        && !has_group_left(target, release)
    {
        // With `stop`, no earlier version may be able to run on what this one has migrated.
        return Some(release);
    }

    // The destinations leave out the live Release, which may be the nearest one.
    let nearest = target.first_destination(release);
    let is_live_nearest = target.active.is_some_and(|live| {
        is_proven(live)
            && !target.is_blocked_in_group(live)
            && nearest.is_none_or(|nearest| target.comes_before(nearest, live))
    });
    if is_live_nearest { None } else { nearest }
}
