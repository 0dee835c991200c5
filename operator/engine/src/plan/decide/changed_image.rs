//! Responds when another field manager has changed the image.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    Duration, annotations::AnnotationKey, gates::WaitReason, reasons::BlockedReason,
    target::EventReason,
};
use jiff::{SignedDuration, Timestamp};

use super::{Decision, Known, Rule, write};
use crate::{
    history::{activations, condition, has_failed, is_applied, is_healthy, name, tag},
    message::Message,
    observed::HeldBy,
    plan::{
        findings::{Findings, Progress, Stall, gitops_message},
        group,
        target::{NOBODY, Replaced, Target},
    },
    time,
};

const DAY: SignedDuration = SignedDuration::from_hours(24);
/// How many times a day Belay repairs the image after a tool has reverted it, before the target stalls.
const MAX_REVERTS: usize = 3;
/// For reverts to the bare tag, `MAX_REVERTS` applies to this period instead of a day. Every run of a
/// pipeline may write the bare tag, and leaving it in place would let pods pull any image.
const BARE_TAG_PERIOD: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ImageChange<'a> {
    /// The image is unchanged, or Belay accepts the new image and continues from there.
    Accepted,
    /// A `kubectl rollout undo`.
    Undo { manager: &'a str },
    /// No update may start until the change is resolved.
    Contested,
}

pub(super) fn respond<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Rule<'a, ImageChange<'a>> {
    // A pending Rollback takes precedence, and writes its own block.
    let Some(replaced) = target.replaced().filter(|_| !target.history.has_pending()) else {
        return Continue(ImageChange::Accepted);
    };
    // Somebody may have changed the image after the rollout failed, but before Belay wrote the block.
    if has_failed(replaced.release) {
        write(target.block_failure(replaced.release, replaced.activation.ordinal))?;
    }
    if let Some(manager) = target.gitops() {
        findings.stall(Stall::GitOpsPreventsMove, gitops_message(manager));
        return Continue(ImageChange::Contested);
    }
    let owners = target.other_owners();
    let is_bare = target.is_unpinned();
    // A manifest that names the bare tag says nothing about which digest anybody wants.
    let is_tool = |one: &HeldBy| target.is_tool(one) || (is_bare && one.is_kubectl_apply());
    match (owners.iter().copied().find(|one| !is_tool(one)), owners.first()) {
        (None, Some(tool)) if is_bare => {
            let revert = record_revert(target, &replaced, &tool.manager, BARE_TAG_PERIOD, findings);
            Continue(if revert.is_some() { ImageChange::Accepted } else { ImageChange::Contested })
        }
        (None, Some(tool)) => by_tool(target, &replaced, &tool.manager, findings),
        (Some(person), _) => by_person(target, &replaced, &person.manager, findings),
        (None, None) => by_person(target, &replaced, NOBODY, findings),
    }
}

fn by_tool<'a>(
    target: &Target<'a>,
    replaced: &Replaced<'a>,
    manager: &str,
    findings: &mut Findings,
) -> Rule<'a, ImageChange<'a>> {
    let &Replaced { release, activation, .. } = replaced;
    if let Some(active) = target.active
        && target.rank(active).is_back_from(&target.rank(release))
        && is_deliberate_rollback(target, replaced)
    {
        let reason = BlockedReason::RolledBackByHelm;
        write(target.block_down_to(release, activation.ordinal, tag(active), reason))?;
        return Continue(ImageChange::Accepted);
    }
    // Replacing a higher version would be a downgrade without a Rollback.
    let (live, rank) = target.live_version();
    let may_be_named = target.versions().is_none_or(|all| all.get(&live).is_some());
    let is_higher = rank.is_above(&target.rank(release)) || (rank.digest.is_some() && may_be_named);
    let is_ahead =
        is_higher && !target.blocks().any(|(_, block)| target.covers(block, &live, &rank));
    // Writing a bare tag back would let the nodes choose the image.
    let is_unwanted =
        target.is_blocked(release) || group::has_left(target, release) || target.floats(release);
    if is_ahead || is_unwanted {
        return Continue(ImageChange::Accepted);
    }
    // Only the source can tell a blocked version from a hotfix that was published later.
    if is_higher
        && target.versions().is_none()
        && target.blocks().all(|(_, one)| one.from.tag != live)
    {
        return Continue(ImageChange::Contested);
    }
    findings.want_release(release);
    if is_repair_due(target, replaced, manager, findings)
        && !target.is_held_elsewhere()
        && !target.workload.rollout.paused
    {
        return Break(Decision::Apply(Known::Repair, release));
    }
    Continue(ImageChange::Contested)
}

/// A downgrade from a Release that is not healthy, or became healthy only recently, is probably a
/// deliberate `helm rollback`.
fn is_deliberate_rollback(target: &Target<'_>, replaced: &Replaced<'_>) -> bool {
    let healthy_since = condition(replaced.release, "Healthy")
        .map_or(replaced.activation.start_time.0, |condition| condition.last_transition_time.0);
    !is_healthy(replaced.release)
        || replaced.ended < time::after(healthy_since, target.settings.revert_window)
}

/// Records in the status that a tool has reverted the image, and returns the time of the revert once it
/// is stored. If there have been too many reverts within `period`, the target stalls instead.
fn record_revert(
    target: &Target<'_>,
    replaced: &Replaced<'_>,
    manager: &str,
    period: SignedDuration,
    findings: &mut Findings,
) -> Option<Timestamp> {
    if let Some(recorded) = reverts(target).find(|at| *at >= replaced.ended) {
        return Some(recorded);
    }
    let recent: Vec<_> =
        reverts(target).filter(|at| time::plus(*at, period) > target.now).collect();
    if let Some(oldest) = recent.iter().min().filter(|_| recent.len() >= MAX_REVERTS) {
        findings.wake(time::plus(*oldest, period));
        let within = if period == DAY { "a day".to_owned() } else { format!("{period:#}") };
        let message = format!("{manager} put its image back {MAX_REVERTS} times in {within}");
        findings.stall(Stall::TugOfWar, message);
    } else {
        let message = describe_revert(target, manager);
        findings.event(EventReason::ImageReverted, &message);
        findings.revert(manager, target.live_image());
        findings.progress(Progress::ImageReverted, message);
        findings.wake_soon(target.now);
    }
    None
}

fn reverts(target: &Target<'_>) -> impl Iterator<Item = Timestamp> {
    target.stored.into_iter().flat_map(|one| &one.reverts).map(|one| one.time.0)
}

fn describe_revert(target: &Target<'_>, manager: &str) -> String {
    format!("{manager} put {} back; a post-renderer would keep the image", target.live_image())
}

/// The delay before a repair doubles with each revert in the last 24 hours.
fn is_repair_due(
    target: &Target<'_>,
    replaced: &Replaced<'_>,
    manager: &str,
    findings: &mut Findings,
) -> bool {
    let Some(recorded) = record_revert(target, replaced, manager, DAY, findings) else {
        return false;
    };
    findings.progress(Progress::ImageReverted, describe_revert(target, manager));
    let today = reverts(target).filter(|at| time::plus(*at, DAY) > target.now).count();
    let doublings = today.saturating_sub(1).min(16);
    let delay = target.settings.windows.reassert.as_secs().saturating_mul(1 << doublings);
    let due = time::after(recorded, Duration::from_secs(delay));
    if target.now < due {
        findings.wait_until(WaitReason::ReassertBackoff, due);
    }
    target.now >= due
}

fn by_person<'a>(
    target: &Target<'a>,
    replaced: &Replaced<'a>,
    manager: &'a str,
    findings: &mut Findings,
) -> Rule<'a, ImageChange<'a>> {
    let (from, (to, rank)) = (target.rank(replaced.release), target.live_version());
    // An image without a version counts as a step back only if it ran before.
    let ran_before = target.active.is_some() && !target.is_unpinned();
    let is_back = rank.is_below(&from) || (ran_before && rank.is_back_from(&from));
    if is_back {
        let (ordinal, reason) = (replaced.activation.ordinal, BlockedReason::RolledBackByPerson);
        write(target.block_down_to(replaced.release, ordinal, &to, reason))?;
    }
    // `kubectl rollout undo` also restores the annotations of the old ReplicaSet. A ReplicaSet from
    // before Belay's first update has no `release` annotation, so such an undo removes it. A missing
    // annotation proves an undo only if Belay wrote the replaced image, because only then was the
    // annotation there before.
    let lost_annotation = is_back && is_applied(replaced.release, replaced.activation);
    let is_undo = target.active.is_some_and(|active| {
        let before = activations(active).iter().nth_back(1);
        let ran_before_belay =
            lost_annotation && before.is_some_and(|before| !is_applied(active, before));
        target.annotated().map_or(ran_before_belay, |annotated| annotated == name(active))
    });
    if is_undo {
        return Continue(ImageChange::Undo { manager });
    }
    if !target.adopted_managers().is_empty() {
        return Continue(ImageChange::Accepted);
    }
    let mut containers = target.config.containers.iter();
    let changed = containers.find(|name| target.owners(name).iter().any(|o| o.manager == manager));
    let image = changed.map_or_else(|| target.live_image(), |name| target.live(name));
    let advice = format!(
        "to follow again: {} (it writes {}: {manager}={image})",
        target.command("resume"),
        target.settings.prefix.key(AnnotationKey::Adopt),
    );
    let cause = format!("{manager} changed the image to {image}");
    findings.stall(Stall::ChangedByPerson, Message::advising(cause, advice));
    Continue(ImageChange::Contested)
}
