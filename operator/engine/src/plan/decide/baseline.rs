//! Handles a workload that Belay sees for the first time, whether it is new or recreated.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    Release,
    reasons::ActiveReason,
    release::{self, ContainerImage},
};
use jiff::Timestamp;

use super::{Decision, Known, Rule, pin, write};
use crate::{
    history::{activations, images, is_proven, is_same, open_activation, reason, tag},
    image::ImageRef,
    judge::{RolloutState, judge},
    plan::{
        Step,
        common::objects::update_release,
        findings::{Findings, Progress, Stall},
        group,
        new_release::{Origin, create_release},
        target::Target,
    },
    time,
    version::Rank,
};

/// Waits for the workload's own rollout, then records what runs as the first Release. Returns
/// whether the workload may move.
pub(super) fn record<'a>(target: &Target<'a>, findings: &mut Findings) -> Rule<'a, bool> {
    if target.active.is_some() || target.has_history() {
        return Continue(true);
    }
    // If Belay created the Release now, the restore from backup would find the name taken and skip the
    // original.
    if let Some(until) = target.restore_ends().filter(|_| target.annotated_release().is_none()) {
        let message = format!("it comes from a backup; Belay waits for its Releases until {until}");
        findings.progress(Progress::FirstSight, message);
        findings.wake(until);
        return Continue(false);
    }
    let terms = target.terms(target.workload.created);
    let state =
        judge(&target.rollout_facts(), &terms, &release::Progress::default(), target.now).state;
    let is_complete = matches!(
        state,
        RolloutState::Baking { .. } | RolloutState::Healthy | RolloutState::ScaledToZero
    );
    // An old version may never start on a database that a later one has migrated.
    let is_outdated = newer_healthy_release(target, &target.live_version().1).is_some();
    if !is_complete && !is_outdated {
        return Continue(await_first_rollout(target, findings));
    }
    let mut remark = None;
    if target.is_unpinned() && !is_outdated && target.versions().is_some() {
        remark = pin::running_digest(target, findings)?;
        if remark.is_none() {
            return Continue(false);
        }
    }
    if state != RolloutState::ScaledToZero {
        findings.watch_pods();
    }
    // Without the published versions, the Release would be named after the image tag.
    if target.versions().is_some() {
        write(first_release(target, remark, findings))?;
    }
    Continue(true)
}

/// Returns whether the wait is over.
fn await_first_rollout(target: &Target<'_>, findings: &mut Findings) -> bool {
    if target.workload.rollout.paused {
        let message = "its own rollout is paused (spec.paused)";
        findings.progress(Progress::FirstRolloutPaused, message);
        return false;
    }
    let deadline = time::after(first_seen(target), target.config.deadline);
    let deadline = time::plus(deadline, target.workload.rollout.planned_waits());
    if target.now >= deadline {
        let message = "its rollout makes no progress; a newer release may start";
        // The condition stays, because the deadline counts from its transition time.
        findings.progress(Progress::FirstSight, message);
        findings.stall(Stall::FirstRolloutStuck, message);
        return true;
    }
    if target.workload.rollout.wanted != 0 {
        findings.watch_pods();
    }
    findings.progress(Progress::FirstSight, "its own rollout is under way");
    findings.wake(deadline);
    target.failing_pod().is_some()
}

fn first_seen(target: &Target<'_>) -> Timestamp {
    let stored = target.stored.and_then(|stored| stored.workload.as_ref());
    let is_this_workload = stored.is_some_and(|one| one.uid == target.workload.uid);
    target.was.progress.filter(|_| is_this_workload).map_or(target.now, |was| was.since)
}

/// Creates the baseline Release, and on a later call stores the live images in its status. The next
/// reconcile recognises it as the active Release by those images.
fn first_release(
    target: &Target<'_>,
    remark: Option<String>,
    findings: &mut Findings,
) -> Option<Step> {
    let live = Some(target.live_image()).filter(|live| !live.is_empty())?;
    let (tag, _) = target.live_version();
    let is_published = target.version(&tag).is_some();
    let Some(release) = target.history.release(&target.release_name(&tag)) else {
        let repository = live.parse::<ImageRef>().map(|image| image.repository().to_string());
        let origin = if is_published {
            Origin::Source
        } else {
            Origin::Image(repository.as_deref().unwrap_or(live))
        };
        return Some(create_release(target, &tag, origin, remark, findings));
    };
    let live_images: Vec<_> = (target.config.containers.iter())
        .map(|container| ContainerImage {
            container: container.to_string(),
            asked: target.live(container).to_owned(),
            stored: Some(target.live(container).to_owned()),
            digest: target.config.repo.fixed_tag().and_then(|_| {
                Some(target.live(container).parse::<ImageRef>().ok()?.digest()?.to_owned())
            }),
        })
        .collect();
    if images(release) == live_images {
        return None;
    }
    update_release(release, |status| {
        status.images = live_images;
        if is_published {
            status.repository_id = target.repository_id();
        }
    })
}

/// A workload that was recreated with a lower version gets its last healthy Release back at once.
/// Belay does not wait for the lower version's rollout, which may never succeed.
pub(super) fn restore<'a>(
    target: &Target<'a>,
    may_move: bool,
    findings: &mut Findings,
) -> Rule<'a> {
    let Some(release) = release_to_restore(target) else { return Continue(()) };
    if let Some(until) = target.restore_ends() {
        // A Release with a block that covers this one may not have been restored from the backup yet.
        findings.wake(until);
        return Continue(());
    }
    let is_held = target.config.hold.is_some() || target.workload.rollout.paused;
    if !may_move || is_held || target.history.has_pending() || group::has_left(target, release) {
        return Continue(());
    }
    findings.progress(Progress::Restoring, format!("to {}", tag(release)));
    findings.want_release(release);
    Break(Decision::Apply(Known::Restore, release))
}

fn release_to_restore<'a>(target: &Target<'a>) -> Option<&'a Release> {
    let active = target.active?;
    let came_with_workload = target.is_of_this_workload(open_activation(active)?)
        && matches!(
            reason(active, "Active")?,
            ActiveReason::Baseline | ActiveReason::WrittenByOther
        )
        && target.releases().all(|one| is_same(one, active) || !target.has_run_here(one));
    came_with_workload.then(|| newer_healthy_release(target, &target.rank(active)))?
}

/// The last Release that was healthy on an earlier workload of this target, if it is above `rank`.
fn newer_healthy_release<'a>(target: &Target<'a>, rank: &Rank) -> Option<&'a Release> {
    let was_proven = |release: &Release| {
        is_proven(release)
            && activations(release).iter().any(|run| !target.is_of_this_workload(run))
    };
    target
        .releases()
        .filter(|one| was_proven(one) && !target.history.is_active(one) && !target.floats(one))
        .filter(|one| !target.is_blocked(one) && !target.is_rejected(tag(one)))
        .max_by(|one, other| target.by_age(one, other))
        .filter(|release| rank.is_below(&target.rank(release)))
}
