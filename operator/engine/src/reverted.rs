//! Detects that Helm or a person has reverted to an older image. Such a target is Ready, so only
//! the plugin and the metrics point it out.

use belay_api::{
    reasons::BlockedReason,
    target::{BlockStatus, TargetStatus},
};

use crate::version::VersionId;

/// Returns the block that resulted from such a revert, while the older image is still running.
pub fn reverted<'s>(target: &str, status: &'s TargetStatus) -> Option<&'s BlockStatus> {
    let name = target.parse().ok()?;
    let image = status.current.as_ref()?.image.as_deref()?;
    let is_running = |tag: &str| match &status.active {
        Some(active) => *active == VersionId::from(tag).release_name(&name),
        // Without a Release, the block holds either the image's tag or its GitHub release's tag.
        None => image.contains(tag.trim_start_matches('v')),
    };

    // Blocks are sorted highest first, so the first match is the latest revert to this image.
    let block = status.blocked.iter().find(|block| block.to.as_deref().is_some_and(is_running))?;
    let by_others = [BlockedReason::RolledBackByHelm, BlockedReason::RolledBackByPerson];
    by_others.contains(&block.reason.known()?).then_some(block)
}
