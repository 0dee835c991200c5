//! Keeps the claim while a rollout needs it, and drops every other claim.
//!
//! A *claim* is the set of annotations by which Belay marks its pause of a KEDA ScaledObject. It
//! names the target and the Release, and expires unless it is renewed.

use belay_api::{
    annotations::{Mode, OnFailure},
    reasons::ActiveReason,
    release::Activation,
    rollback::Driver,
    target::{EventReason, Note},
};
use jiff::{SignedDuration, Timestamp};

use super::{
    POLL_INTERVAL, PauseRequest,
    claim::{self, PauseWrite},
    claimable::{self, PauseObstacle},
    fresh_read, last_poll, note_with_event, request, resume, stored_unpaused_cause, will_pause,
};
use crate::{
    history::{
        end_time, has_failed, has_started, is_refused, is_written_by_other, last_activation, name,
        open_activation, reason, to_release_name,
    },
    judge::RolloutState,
    observed::ClaimFacts,
    plan::{
        Lookup, Rollout, StageOutcome, Step, findings::Findings, source::rebuild,
        target_view::Target,
    },
    support::time,
};

/// After a restart, how long a candidate's claim survives while the source has not answered.
const SOURCE_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// Drops a claim that is no longer needed, and renews or restores one that is. A claim for an image
/// that has not been applied yet is left to [`drop_unused`].
pub(crate) fn sync(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Option<Step> {
    let is_needed = is_needed(target, rollout);
    let step = next_drop(target, |facts, _| is_needed || awaits_apply(target, facts), findings);
    if let Some(step) = step {
        return Some(with_event(step, findings));
    }
    if !is_needed {
        resume::report_unconfirmed(target, rollout, findings);
        return None;
    }

    let rolling_release =
        if is_our_rollout(target, rollout) { target.active.map(name) } else { None };
    if let Some(release) = rolling_release
        && let Some(cause) = stored_unpaused_cause(target, release)
    {
        findings.note(Note::RolledUnpaused, cause);
    }

    let request = request(target)?;
    let ours = claim::find_ours(target);
    if let Some(facts) = ours
        && facts.mode == Some(request.mode)
    {
        let claim = facts.claim.as_ref()?;
        let precondition = claim::check_renewal(target, facts, findings)?;
        return Some(claim::write(target, request, precondition, &claim.release, claim.since));
    }

    // The claim is missing or has another mode. It is restored only during a rollout, because a
    // Rollback that has not been applied yet claims the pause in `claim_before_apply`.
    let release = rolling_release?;
    reclaim(target, request, release, ours, findings)
}

/// Runs when a reconcile has prepared no apply, and drops a claim that was made for one which is
/// no longer planned.
pub(crate) fn drop_unused(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> StageOutcome {
    let step = next_drop(
        target,
        |facts, findings| is_needed(target, rollout) || awaits_source(target, facts, findings),
        findings,
    );
    let Some(step) = step else { return StageOutcome::Idle };

    // The events collected so far describe a status that only the next reconcile will write.
    findings.discard_events();
    StageOutcome::Write(with_event(step, findings))
}

/// Whether a claim's apply may still come, because the source has not answered since a restart.
fn awaits_source(target: &Target<'_>, facts: &ClaimFacts, findings: &mut Findings) -> bool {
    let Some(claim) = &facts.claim else { return false };
    awaits_apply(target, facts)
        && target.observed.source.value().is_none()
        && !findings.is_due_or_wake(time::after_signed(claim.since, SOURCE_TIMEOUT), target.now)
}

/// Adds the event for a step that drops a claim. Removing an earlier operator's pause has none.
fn with_event(step: Step, findings: &mut Findings) -> Step {
    if let Step::DropPause { scaled_object, .. } = &step {
        let message = format!("dropping the pause of the ScaledObject {scaled_object}");
        findings.add_event(EventReason::Resuming, message);
    }
    step
}

/// The next claim or earlier operator's pause to drop. `keep` decides about this target's claim on
/// the requested ScaledObject.
fn next_drop(
    target: &Target<'_>,
    keep: impl Fn(&ClaimFacts, &mut Findings) -> bool,
    findings: &mut Findings,
) -> Option<Step> {
    let Target { observed, settings, .. } = target;
    for facts in &observed.claims {
        let is_requested = Some(&facts.scaled_object) == settings.scaled_object.as_ref();
        if is_requested && claim::is_ours(target, facts) && keep(facts, findings) {
            continue;
        }

        let mut step = claim::drop_claim(facts, target.stored_status, target.operator, target.now);
        // In the mode `observe`, an earlier operator's pause is left alone.
        if step.is_none() && settings.mode == Mode::Apply {
            step = claim::remove_marks(facts);
        }
        let Some(step) = step else { continue };

        match claim::backoff(observed, &facts.scaled_object, PauseWrite::Drop, target.now) {
            Some(backoff) => findings.wake(backoff.retry),
            None => return Some(step),
        }
    }
    None
}

/// Whether this target may hold a pause. A ScaledObject that an older target also names is left to
/// that target, or else each would resume it during the other's rollout.
fn may_pause(target: &Target<'_>) -> bool {
    will_pause(target)
        && target.settings.mode == Mode::Apply
        && target.neighbours.scaled_object_used_by.is_none()
}

/// Whether the pause is needed. It lasts through Belay's rollout and through the Rollback that
/// follows its failure.
fn is_needed(target: &Target<'_>, rollout: &Rollout) -> bool {
    may_pause(target)
        && (is_our_rollout(target, rollout) || is_rolling_back(target) || will_roll_back(target))
}

/// Whether a rollout that Belay has started is under way.
fn is_our_rollout(target: &Target<'_>, rollout: &Rollout) -> bool {
    let cause = target.active.and_then(|active| reason(active, "Active"));
    // A first pin has the reason `Baseline`, although Belay has applied it.
    matches!(rollout.state, Some(RolloutState::Rolling { .. }))
        && matches!(
            cause,
            Some(ActiveReason::Applied | ActiveReason::Restored | ActiveReason::Baseline)
        )
        && target.owns_images()
}

/// Whether a Rollback has started, has not applied its images yet, and is not refused.
fn is_rolling_back(target: &Target<'_>) -> bool {
    let history = &target.history;
    history
        .pending_rollbacks()
        .filter(|rollback| rollback.spec.driver == Driver::Native && has_started(rollback))
        .filter(|rollback| !is_refused(rollback))
        .filter_map(|rollback| history.release(to_release_name(rollback)?))
        .any(|to| !history.is_active(to))
}

/// Whether the active Release has failed, and its Rollback is about to start.
fn will_roll_back(target: &Target<'_>) -> bool {
    let history = &target.history;
    let Some(active) = target.active else { return false };
    // No automatic Rollback follows if the Release that has failed was itself the destination of a
    // Rollback.
    if open_activation(active).is_none()
        || !has_failed(active)
        || history.rollback_to(active).is_some()
        || history.has_refused_rollback()
    {
        return false;
    }
    if history.pending_rollbacks().any(|rollback| rollback.spec.driver == Driver::Native) {
        return true;
    }

    // These are the conditions under which `decide` creates the automatic Rollback.
    history.system_rollback(active).is_none()
        && target.settings.on_failure == OnFailure::Rollback
        && !is_written_by_other(active)
        && !target.destinations(active).is_empty()
}

/// Whether the claim is for a Release that has not been activated since the claim was made.
fn awaits_apply(target: &Target<'_>, facts: &ClaimFacts) -> bool {
    let Some(claim) = &facts.claim else { return false };
    if !may_pause(target) {
        return false;
    }

    let last_run = target.history.release(&claim.release).and_then(last_activation);
    // If the registry has deleted the image index that the workload names, Belay applies a rebuilt
    // one. That Release is active already, so its activation cannot show whether the apply is
    // still to come.
    last_run.is_none_or(|run| precedes_claim(run, claim.since))
        || rebuild::release_to_repair(target).is_some()
}

/// Whether a run came before a claim. Times are whole seconds, so an earlier run may have begun and
/// ended in the same second as the claim.
fn precedes_claim(run: &Activation, claimed: Timestamp) -> bool {
    run.start_time.0 < claimed || end_time(run).is_some_and(|end| end <= claimed)
}

/// Claims the pause in the middle of a rollout, without waiting for its confirmation. This is
/// needed if somebody removed the pause, the workload had `spec.paused` until now, or an earlier
/// claim failed.
fn reclaim(
    target: &Target<'_>,
    request: PauseRequest<'_>,
    active_release: &str,
    ours: Option<&ClaimFacts>,
    findings: &mut Findings,
) -> Option<Step> {
    let Some(read) = fresh_read(target) else {
        poll(target, request, findings);
        return None;
    };
    let facts = match claimable::check(target, request, read) {
        Ok(facts) => facts,
        Err(obstacle) => {
            findings.wake(time::after_signed(read.read_time(), POLL_INTERVAL));
            if let PauseObstacle::Permanent(cause) = obstacle {
                let event = EventReason::RolledUnpaused;
                note_with_event(target, Note::RolledUnpaused, event, &cause, findings);
            }
            return None;
        }
    };

    let is_claimed = facts.claim.as_ref().is_some_and(|claim| claim::is_ours(target, claim));
    if is_claimed && facts.our_pause(request.mode).is_some() {
        // The read and the watch disagree, so one of them is stale.
        findings.look_up(Lookup::Scaler);
        return None;
    }

    let was_claimed =
        ours.is_some() || target.stored_status.is_some_and(|stored| stored.pause.is_some());
    let has_other_mode = ours.is_some_and(|facts| facts.mode.is_some());
    // A claim that is replaced because the user has changed the mode was not lost.
    if was_claimed && !has_other_mode {
        let message = format!(
            "somebody removed the pause of the ScaledObject {} during the rollout; pausing it \
             again",
            request.scaled_object
        );
        findings.add_event(EventReason::PauseLost, message);
    }

    let (release, since) = match ours.and_then(|facts| facts.claim.as_ref()) {
        Some(claim) => (claim.release.as_str(), claim.since),
        None => (active_release, target.now),
    };
    Some(claim::write(target, request, claimable::precondition(facts), release, since))
}

/// Reads the ScaledObject, unless the last poll found that it cannot be claimed.
fn poll(target: &Target<'_>, request: PauseRequest<'_>, findings: &mut Findings) {
    if let Some(last) = last_poll(target)
        && claimable::check(target, request, last).is_err()
    {
        findings.wake(time::after_signed(last.read_time(), POLL_INTERVAL));
    } else {
        findings.look_up(Lookup::Scaler);
        findings.keep_pause_status();
    }
}
