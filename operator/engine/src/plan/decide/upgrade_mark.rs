//! Maintains the mark that the post-renderer leaves on a workload before each upgrade.
//!
//! The *mark* is the annotation `helm-upgrade`. It lists the images that the upgrade or its
//! rollback may write although nobody has asked for them. The *guard* is the chart's admission
//! policy `helmGuard`, which reacts when Helm changes an image that Belay has written. The mark can
//! exempt images from it.
//!
//! The post-renderer writes the mark once and exits. So the operator must save it, close the guard
//! that it has opened, and clean up after an upgrade that was undone.

use std::collections::BTreeSet;

use belay_api::{Release, annotations::AnnotationKey, reasons::BlockedReason};
use belay_workload::stored::helm_upgrade::UpgradeMark;
use jiff::SignedDuration;

use crate::{
    history::{activations, images, is_same, is_written_by_other, name, open_activation, tag},
    plan::{
        Step,
        common::objects::{annotate_release, update_release, write_block},
        findings::Findings,
        target_view::Target,
    },
    stored::blocked::Block,
    support::time,
};

/// A Release might have no room for a larger mark. `belay` never writes one that large.
const MAX_SAVED_BYTES: usize = 32 * 1024;

/// Keeps the mark up to date. Returns a write that must be made before the later rules run, because
/// they rely on it.
pub(super) fn maintain(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let mark = target.upgrade_mark()?;
    close_guard(target, mark, findings);
    save(target, mark).or_else(|| undo_move(target)).or_else(|| end_block_of_undone_upgrade(target))
}

/// Saves the mark on a Release, because `--force` replaces the workload and all its annotations.
fn save(target: &Target<'_>, last: &UpgradeMark) -> Option<Step> {
    // A mark that is older than the workload would be ignored once it is saved, because it counts
    // as that of a deleted workload.
    let start = &last.start;
    if start.time < target.workload.created {
        return None;
    }
    let mut mark = last.clone();

    // An upgrade that cannot roll itself back is over once Helm has written the workload, unless an
    // update came first. Whoever rolls back after the next update then means to undo that update.
    if let Some(written) = target.workload.helm_wrote
        && Some(written) > start.helm_wrote
        && !start.atomic
    {
        let run = target.active.and_then(open_activation);
        let ran_before_write = run.is_some_and(|run| run.start_time.0 < written);
        // The run of an accepted image begins only with Helm's write, but it is not an update.
        if ran_before_write || target.runs_accepted(&mark) {
            mark.until = mark.until.min(written);
        }
    }

    let value = mark.to_annotation();
    if value.len() > MAX_SAVED_BYTES || target.saved_mark() == Some(&mark) {
        return None;
    }

    let holder = target.release_with_mark().or_else(|| target.active_or_last())?;
    Some(annotate_release(holder, AnnotationKey::HelmUpgrade, value))
}

/// Closes the exception in the chart's `helmGuard` once it is no longer needed. The guard lets an
/// upgrade with `--accept-image` pass until that upgrade is over, and its rollback for as long as
/// the accepted image runs. `last` is the mark of the last upgrade.
fn close_guard(target: &Target<'_>, last: &UpgradeMark, findings: &mut Findings) {
    let Some(mark) = target.mark_on_workload().filter(|mark| !mark.unguarded.is_empty()) else {
        return;
    };
    if mark.is_same_upgrade(last) {
        if target.runs_accepted(mark) {
            return;
        }
        if target.now <= last.until {
            // The upgrade may still run at `until` itself, so it is over one second later.
            findings.wake(time::after_signed(last.until, SignedDuration::from_secs(1)));
            return;
        }
    }

    let closed = UpgradeMark { unguarded: BTreeSet::new(), ..mark.clone() };
    let change = [(AnnotationKey::HelmUpgrade, Some(closed.to_annotation()))];
    findings.write_when_idle(Step::annotate(target.workload, target.operator, &change));
}

/// Gives a Release its images back once Helm has undone their move to another registry. A version
/// has only one Release, so the move had replaced them there, and left nothing to return to.
fn undo_move(target: &Target<'_>) -> Option<Step> {
    let moved = target.releases().find(|release| {
        images(release).iter().any(|image| target.image_before_undone_move(&image.asked).is_some())
    })?;

    update_release(moved, |status| {
        for image in &mut status.images {
            if let Some(earlier) = target.image_before_undone_move(&image.asked) {
                earlier.clone_into(&mut image.asked);
                image.stored = Some(earlier.to_owned());
            }
        }
    })
}

/// Ends the block of an upgrade that was undone. Accepting a lower version had blocked the one that
/// ran.
fn end_block_of_undone_upgrade(target: &Target<'_>) -> Option<Step> {
    let replaced = target.replaced_by_other()?.release;
    let (accepted, kept) = match target.left_to_restore_by_helm() {
        Some(kept) => (target.active?, kept),
        None => {
            (replaced, target.kept_by_upgrade(replaced).filter(|kept| !is_same(kept, replaced))?)
        }
    };
    let block = target.block(kept)?;

    let is_from_upgrade = block.reason == BlockedReason::RolledBackByHelm
        && block.until.is_none()
        && block.went_back_to(tag(accepted));
    is_from_upgrade.then(|| write_block(kept, &Block { until: Some(target.now), ..block.clone() }))
}

/// The Release on which the post-renderer has started a new workload, in place of the chart's or
/// the file's image. Belay applies it all the same, because the guard protects only an image that
/// Belay has written. No pod restarts.
pub(super) fn release_to_take_ownership_of<'a>(target: &Target<'a>) -> Option<&'a Release> {
    let active = target.active?;

    let mut containers = target.settings.containers.iter();
    let is_recreated_by_helm = target.mark_on_workload().is_some_and(|mark| {
        mark.start.time <= target.workload.created
            && containers.any(|container| mark.ran_at_start(target.live_image_of(container)))
            && activations(active).iter().any(|run| !target.is_of_this_workload(run))
    });
    let came_with_workload = is_recreated_by_helm || target.is_begun_by_pipe();
    let is_unclaimed = target.release_annotation().is_none() && !target.owns_images();
    (came_with_workload && is_unclaimed && !target.workload.rollout.paused).then_some(active)
}

/// The Release whose images were lent to Helm, if a rollback has ended the loan and left them as
/// they were. Belay applies them again, so that an upgrade without the post-renderer still meets a
/// conflict. No pod restarts.
pub(super) fn release_to_take_back<'a>(target: &Target<'a>) -> Option<&'a Release> {
    let active = target.active?;
    let is_still_ours =
        target.release_annotation() == Some(name(active)) && !is_written_by_other(active);
    (target.workload.applied.has_loan_ended && is_still_ours).then_some(active)
}
