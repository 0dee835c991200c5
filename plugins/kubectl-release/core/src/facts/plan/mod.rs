//! Previews a rollback, so that the user can confirm it.
//!
//! The preview must not promise something other than what the operator will do. So `engine_input`
//! converts a snapshot into the engine's input, `route` lets the engine choose the Release, and
//! `describe` puts the consequences into words. A request of `deploy` is previewed in the same
//! way, and `forecast` says for every verb which version starts next.

mod deploy;
mod deploy_progress;
mod deploy_turn;
mod describe;
mod engine_input;
mod forecast;
mod preview;
mod request;
mod route;
mod running;

use belay_api::AnnotationPrefix;
use belay_engine::plan::{foresee_block, foresee_first_update, foresee_rollback};
use jiff::Timestamp;

pub(super) use self::route::choose_route;
pub(crate) use self::route::names_release;
pub use self::{
    deploy::{Foresight, Members},
    deploy_progress::{Awaited, DeployProgress},
    deploy_turn::{Turn, Wish},
    forecast::{
        describe_despite_freeze, describe_end_of_freeze, describe_next, describe_start, forecast,
        is_uneventful,
    },
    preview::{ImageChange, RollbackPreview, RollbackPreviewError},
    request::{Destination, RollbackRequest},
    running::{followed_containers, members_on_same_version, running_release, running_version},
};
use self::{
    describe::{describe_block, describe_destination, image_changes},
    route::Route,
};
use super::{live::LiveWorkload, snapshot::Snapshot};

/// How a target is rolled back.
pub enum RollbackMethod<'s> {
    /// The target gets a Rollback of its own.
    Own(Box<RollbackPreview>),
    /// The target joined its group later and lacks the earlier Release, so it follows the rollback
    /// of the member with this name.
    WithMember(&'s str),
}

/// Decides whether and how a target can be rolled back. Both `rollback` and every hint that
/// suggests it call this function, so that no hint suggests a command that would fail.
pub fn plan_rollback<'s>(
    snapshot: &'s Snapshot,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
    request: &RollbackRequest<'_>,
    now: Timestamp,
) -> Result<RollbackMethod<'s>, RollbackPreviewError> {
    // A group that cannot be read must not stop a rollback. The operator checks it again.
    let members = snapshot.require_members().unwrap_or_default();

    let planned = plan_member(snapshot, members, live, prefix, request, now);
    // A member that joined its group later lacks the earlier Release. It can still follow the
    // rollback of a member that has it.
    if planned.as_ref().is_err_and(RollbackPreviewError::lacks_release) {
        for other in members_on_same_version(snapshot).filter(|member| member.name != snapshot.name)
        {
            // Only success matters here, so the preview may describe this target's `live`.
            if plan_member(other, members, live, prefix, request, now).is_ok() {
                return Ok(RollbackMethod::WithMember(&other.name));
            }
        }
    }
    Ok(RollbackMethod::Own(Box::new(planned?)))
}

/// Plans the rollback of one target. `members` are all targets of its group.
fn plan_member(
    snapshot: &Snapshot,
    members: &[Snapshot],
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
    request: &RollbackRequest<'_>,
    now: Timestamp,
) -> Result<RollbackPreview, RollbackPreviewError> {
    let members = Members { all: members, is_frozen: snapshot.is_frozen, prefix, now };
    let stored = members.stored(snapshot).map_err(RollbackPreviewError::unknown)?;
    let (observed, settings) = (stored.observe(now), stored.settings());
    let Route { preview, from, to } = choose_route(snapshot, request.to, |release| {
        foresee_rollback(&observed, &settings, now, release, request.force)
            .map_err(RollbackPreviewError::unknown)
    })?;

    let containers = followed_containers(snapshot, live, prefix);
    let will_block = foresee_block(&observed, &settings, now, from, to);
    Ok(RollbackPreview {
        destination: describe_destination(to, live, now),
        changes: image_changes(&containers, to),
        block: will_block.then(|| describe_block(live, prefix, from)),
        ..preview
    })
}

/// Says why the first update of a Helm release must wait, and what to change. The snapshot needs
/// its members, if it has a group.
pub fn why_first_update_waits(
    snapshot: &Snapshot,
    prefix: &AnnotationPrefix,
    now: Timestamp,
) -> Option<String> {
    if snapshot.live(prefix)?.is_in_observe_mode(prefix) {
        return None;
    }

    let members = Members { all: snapshot.require_members().ok()?, is_frozen: false, prefix, now };
    let stored = members.stored(snapshot).ok()?;
    Some(foresee_first_update(&stored.observe(now), &stored.settings(), now)?.message)
}
