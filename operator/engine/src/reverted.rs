//! Detects that Helm or a person has reverted to an older image. Such a target is Ready, so only
//! the plugin and the metrics point it out.

use belay_api::{
    reasons::BlockedReason,
    target::{BlockStatus, TargetStatus},
};

use crate::version::VersionId;

/// Returns the block that resulted from such a revert, while the older image is still running.
pub fn find_revert<'s>(target: &str, status: &'s TargetStatus) -> Option<&'s BlockStatus> {
    let target = target.parse().ok()?;
    let image = status.current.as_ref()?.image.as_deref()?;

    // Blocks are sorted highest first, so the first match is the latest revert to this image.
    let block = status.blocked.iter().find(|block| {
        let Some(tag) = block.to.as_deref() else { return false };
        match &status.active {
            Some(active) => *active == VersionId::from(tag).release_name(&target),
            // Without a Release, the block holds the tag of the image or of its GitHub release.
            None => image.contains(tag.trim_start_matches('v')),
        }
    })?;

    match block.reason.known()? {
        BlockedReason::RolledBackByHelm | BlockedReason::RolledBackByPerson => Some(block),
        _ => None,
    }
}
