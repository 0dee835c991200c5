//! Responds when another field manager has changed the image.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    Duration, annotations::AnnotationKey, gates::WaitReason, reasons::BlockedReason,
    target::EventReason,
};
use jiff::{SignedDuration, Timestamp};

use super::{
    Decision, Known, Rule, baseline,
    meaning::{Change, Meaning, Means},
    write,
};
use crate::{
    annotations::is_helm,
    history::{has_failed, is_known_to_fail, is_same, tag},
    message::Message,
    plan::{
        findings::{Findings, Progress, Stall, gitops_message},
        group,
        target::{Replaced, Target},
    },
    time,
};

/// The post-renderer of version 0.1.1 may mark an accident this long after Helm has written it.
const MARK_DELAY: SignedDuration = SignedDuration::from_secs(4);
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
    meaning: Option<&Meaning<'a>>,
    findings: &mut Findings,
) -> Rule<'a, ImageChange<'a>> {
    let Some((meaning, replaced)) = meaning.zip(target.replaced()) else {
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
    match meaning {
        Meaning::Accident { change, is_certain } => repair(target, change, *is_certain, findings),
        Meaning::Rollback(change) => block(target, change, findings),
        Meaning::Choice(change) => accept(target, change, findings),
        Meaning::NewWorkload => Continue(ImageChange::Accepted),
        Meaning::Unknown => Continue(ImageChange::Contested),
    }
}

/// A certain accident is repaired at once, and however often it happens. Otherwise the tool may be
/// one that answers each repair, so Belay slows down and at last gives up.
fn repair<'a>(
    target: &Target<'a>,
    change: &Change<'a>,
    is_certain: bool,
    findings: &mut Findings,
) -> Rule<'a, ImageChange<'a>> {
    let Change { replaced, manager, .. } = change;
    let release = replaced.release;
    if target.is_unpinned() {
        // `bare_tag` chooses the digest.
        let is_due = is_certain
            || record_revert(target, replaced, manager, BARE_TAG_PERIOD, findings).is_some();
        return Continue(if is_due { ImageChange::Accepted } else { ImageChange::Contested });
    }
    // Only an update tries a failed version again.
    let is_in_doubt = is_known_to_fail(release);
    // Writing a bare tag back would let the nodes choose the image.
    if is_in_doubt
        || target.is_blocked(release)
        || group::has_left(target, release)
        || target.floats(release)
    {
        return accept(target, change, findings);
    }
    findings.want_release(release);
    if is_certain {
        let image = target.live_image();
        let message = format!(
            "{manager} put {image} back, so Belay returns to {}. If you meant to go back, run `{}`",
            tag(release),
            target.command("rollback"),
        );
        findings.event(EventReason::ImageReverted, &message);
        findings.progress(Progress::ImageReverted, message);
    }
    let is_due = is_certain || is_repair_due(target, replaced, manager, findings);
    if !is_due || target.workload.rollout.paused {
        return Continue(ImageChange::Contested);
    }
    let ran_last = target.last_active().is_some_and(|last| is_same(last, release));
    Break(Decision::Apply(if ran_last { Known::Repair } else { Known::Restore }, release))
}

fn block<'a>(
    target: &Target<'a>,
    change: &Change<'a>,
    findings: &mut Findings,
) -> Rule<'a, ImageChange<'a>> {
    let Replaced { release, activation, ended } = change.replaced;
    let (to, _) = target.live_version();
    let believed = time::plus(ended, MARK_DELAY);
    if is_helm(change.manager) && target.acceptance().is_none() && target.now < believed {
        findings.progress(Progress::ImageReverted, format!("{} put {to} back", change.manager));
        findings.wake(believed);
        return Continue(ImageChange::Contested);
    }
    let reason = match change.means {
        Means::Tool => BlockedReason::RolledBackByHelm,
        Means::Undo | Means::Edit => BlockedReason::RolledBackByPerson,
    };
    write(target.block_down_to(release, activation.ordinal, &to, reason))?;
    accept(target, change, findings)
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

/// The image stays. After an edit, so it does until the person lets updates go on.
fn accept<'a>(
    target: &Target<'a>,
    &Change { ref replaced, manager, means }: &Change<'a>,
    findings: &mut Findings,
) -> Rule<'a, ImageChange<'a>> {
    write(baseline::record_foreign(target, replaced.release, findings))?;
    if means == Means::Undo {
        return Continue(ImageChange::Undo { manager });
    }
    if means == Means::Tool || !target.adopted_managers().is_empty() {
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
