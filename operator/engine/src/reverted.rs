//! Whether Helm or a person has put an older image back. Such a target is Ready, so only the
//! plugin and the metrics can point it out.

use belay_api::{
    Signature,
    names::release_name,
    reasons::BlockedReason,
    target::{BlockStatus, TargetStatus},
};

/// The block that keeps the target on an image that Helm or a person put back, while that image runs.
pub fn reverted<'s>(target: &str, status: &'s TargetStatus) -> Option<&'s BlockStatus> {
    let name = target.parse().ok()?;
    let image = status.current.as_ref()?.image.as_deref()?;
    let is_running = |tag: &str| match &status.active {
        Some(active) => {
            *active == release_name(&name, &Signature::of(target, [("application", tag)]))
        }
        // Without a Release, the block has the image's tag or that of its GitHub release.
        None => image.contains(tag.trim_start_matches('v')),
    };
    // The highest block comes first, and is the one that led here last.
    let block = status.blocked.iter().find(|one| one.to.as_deref().is_some_and(is_running))?;
    let by_others = [BlockedReason::RolledBackByHelm, BlockedReason::RolledBackByPerson];
    by_others.contains(&block.reason.known()?).then_some(block)
}
