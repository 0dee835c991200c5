//! Pauses KEDA's ScaledObject before an apply, and waits until its HPA confirms the pause.
//!
//! Belay writes a *claim* together with the pause: annotations on the ScaledObject that say which
//! operator has paused it, for which Release, since when and until when.
//!
//! If the pause cannot be confirmed, the rollout goes ahead without it and says so. Only an update
//! of a workload with the annotation `pause` waits instead.

use belay_api::{
    annotations::AnnotationKey,
    target::{EventReason, Note, WaitReason},
};
use jiff::{SignedDuration, Timestamp};

use super::{
    POLL_INTERVAL, PauseRequest,
    claim::{self, PauseWrite},
    claimable::{self, PauseObstacle},
    fresh_read, is_stored_as_wanted, request, stored_unpaused_cause, will_pause,
};
use crate::{
    observed::{Fact, Scaler},
    plan::{
        Intent, Lookup, Precondition, StageOutcome,
        findings::{Findings, Progress},
        target_view::Target,
    },
    support::time,
};

/// How far the pause has come.
enum PauseState {
    /// The pause is in effect, or somebody else's pause protects the rollout.
    Confirmed,
    /// Belay must write or renew its claim. `since` is the start that the claim will state.
    MustClaim { precondition: Precondition, since: Timestamp },
    /// Belay waits for the pause, at most until the time `until`.
    Pending { until: Timestamp, message: String },
    /// The pause has failed or timed out, for this reason.
    Impossible(String),
}

/// Takes the next step towards a confirmed pause. Returns `None` if the apply may go ahead: it
/// needs no pause, the pause is confirmed, or the stored status says that the rollout runs without
/// one.
pub(crate) fn claim_before_apply(
    target: &Target<'_>,
    intent: &Intent,
    findings: &mut Findings,
) -> Option<StageOutcome> {
    let replaces_pods = intent
        .images
        .iter()
        .any(|intended| target.live_image_of(&intended.container) != intended.image);
    // An apply that changes no image starts no rollout, so there is nothing to protect.
    if !replaces_pods || !will_pause(target) {
        return None;
    }

    let request = request(target)?;
    let claim = claim::find_ours(target).and_then(|facts| facts.claim.as_ref());
    let Some(read) = fresh_read(target) else {
        findings.look_up(Lookup::Scaler);
        if let Some(claim) = claim {
            let until = timeout(target, claim.since);
            if target.now < until {
                return Some(wait(until, pausing_message(request), findings));
            }
        }
        return Some(StageOutcome::Undecided);
    };

    match pause_state(target, request, read, intent, findings) {
        PauseState::Confirmed => None,
        PauseState::MustClaim { precondition, since } => {
            // A Rollback keeps the claim of the rollout that failed.
            let release = match claim {
                Some(claim) if is_rollback(intent) => &claim.release,
                _ => &intent.release,
            };
            Some(StageOutcome::Write(claim::write(target, request, precondition, release, since)))
        }
        PauseState::Pending { until, message } => {
            findings.look_up(Lookup::Scaler);
            Some(wait(until, message, findings))
        }
        PauseState::Impossible(cause) if is_required(request, intent) => {
            Some(wait_for_user(target, &cause, read.read_time(), findings))
        }
        PauseState::Impossible(cause) => continue_unpaused(target, intent, cause, findings),
    }
}

/// Only the apply of a Rollback has the number of an attempt.
fn is_rollback(intent: &Intent) -> bool {
    intent.attempt.is_some()
}

/// Whether the apply must wait for the pause. A missing pause never stops a Rollback.
fn is_required(request: PauseRequest<'_>, intent: &Intent) -> bool {
    request.is_required && !is_rollback(intent)
}

/// When Belay stops waiting for a pause that it has claimed at the time `since`.
fn timeout(target: &Target<'_>, since: Timestamp) -> Timestamp {
    time::after(since, target.operator.timings.pause_proof_timeout)
}

/// The message does not say which confirmation is still missing. That changes within milliseconds,
/// and each change would cost a status write.
fn pausing_message(request: PauseRequest<'_>) -> String {
    format!("the ScaledObject {} is being paused", request.scaled_object)
}

fn wait(until: Timestamp, message: String, findings: &mut Findings) -> StageOutcome {
    findings.show_progress(Progress::Pausing, message);
    findings.wait_until(WaitReason::PauseProof, until);
    StageOutcome::Preparing
}

fn pause_state(
    target: &Target<'_>,
    request: PauseRequest<'_>,
    read: &Fact<Scaler>,
    intent: &Intent,
    findings: &mut Findings,
) -> PauseState {
    let name = request.scaled_object;
    let now = target.now;
    let ours = claim::find_ours(target);
    let claim = ours.and_then(|facts| facts.claim.as_ref());
    let until = match claim {
        Some(claim) => timeout(target, claim.since),
        None => timeout_without_claim(target, &intent.release),
    };

    let facts = match claimable::check(target, request, read) {
        Ok(facts) => facts,
        Err(PauseObstacle::AlreadyPaused) => return PauseState::Confirmed,
        Err(PauseObstacle::Permanent(cause)) => return PauseState::Impossible(cause),
        Err(PauseObstacle::Transient(message)) => {
            if let Some(backoff) = claim::backoff(target.observed, name, PauseWrite::Claim, now) {
                findings.wake(backoff.retry);
            }
            return if now < until {
                PauseState::Pending { until, message }
            } else {
                PauseState::Impossible(message)
            };
        }
    };

    // A claim for another mode or Release is replaced. A rollback keeps the failed update's claim.
    let has_other_mode = ours.and_then(|ours| ours.mode).is_some_and(|mode| mode != request.mode);
    let usable_claim = claim.filter(|claim| {
        !has_other_mode && (is_rollback(intent) || claim.release == intent.release)
    });
    let Some(claim) = usable_claim else {
        findings.add_event(EventReason::Pausing, format!("pausing the ScaledObject {name}"));
        return PauseState::MustClaim { precondition: claimable::precondition(facts), since: now };
    };

    // Somebody has removed the pause, although its claim is still there.
    if facts.our_pause(request.mode).is_none() {
        if now >= until && !is_required(request, intent) {
            let cause = format!("somebody keeps removing the pause of the ScaledObject {name}");
            return PauseState::Impossible(cause);
        }
        let message = format!("somebody removed the pause of the ScaledObject {name}");
        findings.add_event(EventReason::PauseLost, message);

        // Keeping the claim's start keeps its timeout, so that repeated removals cannot prolong the
        // wait. After the timeout, only a required pause gets here, and its wait starts anew.
        let since = if now < until { claim.since } else { now };
        return PauseState::MustClaim { precondition: claimable::precondition(facts), since };
    }

    // `claim` may come from the watch. A renewal goes by the claim in the fresh read, which also
    // gives the precondition of that write.
    if let Some(current) = &facts.claim
        && claim::is_ours(target, current)
        && let Some(precondition) = claim::check_renewal(target, current, findings)
    {
        return PauseState::MustClaim { precondition, since: claim.since };
    }

    let replicas = target.workload.rollout.desired_replicas;
    match facts.check_paused(request.mode, replicas, claim.since, read.read_time()) {
        Ok(()) => PauseState::Confirmed,
        Err(_) if now < until => PauseState::Pending { until, message: pausing_message(request) },
        Err(missing) => PauseState::Impossible(format!(
            "the pause of the ScaledObject {name} was not proven within {}: {missing}",
            target.operator.timings.pause_proof_timeout
        )),
    }
}

/// When the wait for the pause ends, if there is no claim yet. A claim records when the wait began.
/// Until there is one, the deadline is kept in the status's `waiting`.
fn timeout_without_claim(target: &Target<'_>, release: &str) -> Timestamp {
    // Belay has already given up on the pause for this Release, and does not wait again.
    if stored_unpaused_cause(target, release).is_some() {
        return target.now;
    }

    if let Some(stored) = target.stored_status
        && let Some(waiting) = &stored.waiting
        && waiting.reason.known() == Some(WaitReason::PauseProof)
        && is_stored_as_wanted(target, release)
    {
        // A stored wait without `until` has already timed out.
        return waiting.until.as_ref().map_or(target.now, |until| until.0);
    }
    timeout(target, target.now)
}

/// Holds the update back, because the user has demanded a pause that is not possible.
fn wait_for_user(
    target: &Target<'_>,
    cause: &str,
    read_time: Timestamp,
    findings: &mut Findings,
) -> StageOutcome {
    let key = target.operator.prefix.key(AnnotationKey::Pause);
    let message = format!(
        "{cause}; the rollout waits, because {key} is set; to go on without a pause: kubectl \
         annotate {} {key}-",
        target.kubectl_args()
    );

    findings.show_progress(Progress::CouldNotFreeze, message);
    // A stored wait without an end tells later reconciles that the time for the pause is up.
    findings.show_wait_without_end(WaitReason::PauseProof);

    let next_poll = time::after_signed(read_time, POLL_INTERVAL);
    let earliest = time::after_signed(target.now, SignedDuration::from_secs(1));
    findings.wake(next_poll.max(earliest));
    StageOutcome::Preparing
}

/// Lets the apply go ahead without a pause. The note `RolledUnpaused` is stored first; the next
/// reconcile finds it and makes the apply.
fn continue_unpaused(
    target: &Target<'_>,
    intent: &Intent,
    cause: String,
    findings: &mut Findings,
) -> Option<StageOutcome> {
    findings.note(Note::RolledUnpaused, &cause);
    if stored_unpaused_cause(target, &intent.release).is_some() {
        return None;
    }

    findings.add_event(EventReason::RolledUnpaused, &cause);
    findings.show_progress(Progress::Pausing, cause);
    findings.wake_soon(target.now);
    Some(StageOutcome::Preparing)
}
