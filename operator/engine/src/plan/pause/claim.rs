//! Reads, writes, renews and drops claims. A *claim* is the annotations with which Belay marks its
//! pause of a KEDA ScaledObject. They say whose pause it is, and when it expires.
//!
//! A pause that nobody removes would stop autoscaling for good. So each claim expires, and any
//! operator may drop it after that.

use belay_api::{Duration, target::TargetStatus};
use jiff::{SignedDuration, Timestamp};

use super::{PauseRequest, fresh_read, request};
use crate::{
    observed::{ClaimFacts, Observed, RefusalCause, Scaler},
    plan::{PauseIntent, Precondition, Step, findings::Findings, target_view::Target},
    settings::Settings,
    stored::pause_owner::PauseClaim,
    support::{backoff, time},
};

/// A claim expires after twice the rollout's deadline plus this margin.
const EXPIRY_MARGIN: SignedDuration = SignedDuration::from_mins(5);
/// The delay after the API server has denied a write, or reported a conflict.
const DELAY_AFTER_DENIAL: SignedDuration = SignedDuration::from_mins(5);
/// The delay after a failed write doubles from one second up to this.
const LONGEST_RETRY_DELAY: SignedDuration = SignedDuration::from_secs(30);

/// The two writes to a ScaledObject.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PauseWrite {
    Claim,
    Drop,
}

/// Belay waits before it repeats a write that has failed.
pub(super) struct Backoff<'a> {
    /// The API server's answer.
    pub(super) message: &'a str,
    pub(super) retry: Timestamp,
    /// Whether the same write may succeed although nobody changes anything.
    pub(super) is_transient: bool,
}

/// Removes the claim, or the annotations of an earlier operator's pause, from a ScaledObject whose
/// target has no workload. The caller must be certain that there is no workload, because this also
/// drops a claim that is in use.
pub fn end_unfollowed_claim(
    facts: &ClaimFacts,
    settings: &Settings,
    now: Timestamp,
) -> Option<Step> {
    // Without a workload, this operator has not taken the target over, so it inherits no other
    // operator's claim.
    let stored_status = None;
    drop_claim(facts, stored_status, settings, now).or_else(|| remove_marks(facts))
}

/// For a target with invalid annotations, drops one of its claims. It has no rollout that a pause
/// could protect.
pub(crate) fn drop_any(
    observed: &Observed,
    stored_status: Option<&TargetStatus>,
    settings: &Settings,
    now: Timestamp,
) -> Option<Step> {
    observed
        .claims
        .iter()
        .filter(|facts| backoff(observed, &facts.scaled_object, PauseWrite::Drop, now).is_none())
        .find_map(|facts| drop_claim(facts, stored_status, settings, now))
}

/// Drops a claim if it is this operator's, has expired, or is unreadable and was written by Belay's
/// field manager.
pub(super) fn drop_claim(
    facts: &ClaimFacts,
    stored_status: Option<&TargetStatus>,
    settings: &Settings,
    now: Timestamp,
) -> Option<Step> {
    let owns_pause_annotation = facts.mode.is_some();
    let may_drop = match (&facts.claim, facts.expires) {
        (Some(claim), _) if is_this_operator(claim, stored_status, settings) => true,
        (Some(_), Some(expires)) => expires <= now,
        (Some(_), None) | (None, _) => owns_pause_annotation,
    };
    if !may_drop {
        return None;
    }

    Some(Step::DropPause {
        scaled_object: facts.scaled_object.clone(),
        precondition: precondition(facts),
    })
}

/// Removes the pause of an operator that was used before Belay, along with the annotations that
/// marked it (`migrateFrom.pauseMarks`). A pause that somebody has claimed since then stays.
pub(super) fn remove_marks(facts: &ClaimFacts) -> Option<Step> {
    if facts.claim.is_some() || facts.marks.is_empty() {
        return None;
    }

    Some(Step::RemovePause {
        scaled_object: facts.scaled_object.clone(),
        precondition: precondition(facts),
        marks: facts.marks.clone(),
    })
}

fn precondition(facts: &ClaimFacts) -> Precondition {
    Precondition { uid: facts.uid.clone(), resource_version: facts.resource_version.clone() }
}

/// Whether a claim is this operator's. One that has taken a target over inherits its predecessor's
/// claims.
fn is_this_operator(
    claim: &PauseClaim,
    stored_status: Option<&TargetStatus>,
    settings: &Settings,
) -> bool {
    claim.instance == settings.instance
        || stored_status.is_some_and(|stored| stored.instance.as_ref() == Some(&settings.instance))
}

/// Whether the claim is for this target, and is this operator's.
pub(super) fn is_ours(target: &Target<'_>, facts: &ClaimFacts) -> bool {
    facts.claim.as_ref().is_some_and(|claim| {
        claim.target == target.settings.target.as_str()
            && is_this_operator(claim, target.stored_status, target.operator)
    })
}

/// This target's claim on the requested ScaledObject, from the watch or else from a fresh read.
pub(super) fn find_ours<'a>(target: &Target<'a>) -> Option<&'a ClaimFacts> {
    let name = request(target)?.scaled_object;
    let is_match = |facts: &&ClaimFacts| facts.scaled_object == name && is_ours(target, facts);
    if let Some(watched) = target.observed.claims.iter().find(is_match) {
        return Some(watched);
    }

    let Some(Scaler::Found(facts)) = fresh_read(target)?.value() else { return None };
    facts.claim.as_ref().filter(is_match)
}

fn lifetime(target: &Target<'_>) -> SignedDuration {
    time::signed(target.settings.deadline).saturating_mul(2).saturating_add(EXPIRY_MARGIN)
}

/// Claims the pause for the rollout of `release`, with a new expiry. `since` is when the claim was
/// first made.
pub(super) fn write(
    target: &Target<'_>,
    request: PauseRequest<'_>,
    precondition: Precondition,
    release: &str,
    since: Timestamp,
) -> Step {
    Step::ClaimPause(PauseIntent {
        scaled_object: request.scaled_object.to_owned(),
        precondition,
        mode: request.mode,
        claim: PauseClaim {
            instance: target.operator.instance.clone(),
            target: target.settings.target.as_str().to_owned(),
            release: release.to_owned(),
            since,
        },
        expires: time::after_signed(target.now, lifetime(target)),
    })
}

/// A claim is renewed after half of its lifetime. Returns the precondition for that write once it
/// is due.
pub(super) fn check_renewal(
    target: &Target<'_>,
    facts: &ClaimFacts,
    findings: &mut Findings,
) -> Option<Precondition> {
    if let Some(expires) = facts.expires {
        let half_lifetime = SignedDuration::from_secs(lifetime(target).as_secs() / 2);
        let due = time::after_signed(expires, -half_lifetime);
        if !findings.is_due_or_wake(due, target.now) {
            return None;
        }
    }

    if let Some(backoff) =
        backoff(target.observed, &facts.scaled_object, PauseWrite::Claim, target.now)
    {
        findings.wake(backoff.retry);
        return None;
    }
    Some(precondition(facts))
}

/// The backoff that is in force for this write to a ScaledObject, if there is one.
pub(super) fn backoff<'a>(
    observed: &'a Observed,
    scaled_object: &str,
    write: PauseWrite,
    now: Timestamp,
) -> Option<Backoff<'a>> {
    let refusal = observed.pause_refused.as_ref()?;
    let refused_write = if refusal.is_drop { PauseWrite::Drop } else { PauseWrite::Claim };
    if refusal.scaled_object != scaled_object || refused_write != write {
        return None;
    }

    let is_transient = matches!(refusal.cause, RefusalCause::Failed { .. });
    let retry = if is_transient {
        backoff::end(refusal.at, Duration::from_secs(1), refusal.times, LONGEST_RETRY_DELAY)
    } else {
        time::after_signed(refusal.at, DELAY_AFTER_DENIAL)
    };
    if now >= retry {
        return None;
    }

    let message = match &refusal.cause {
        RefusalCause::Failed { message } | RefusalCause::Denied { message } => message,
        RefusalCause::Conflict { .. } => "somebody else owns its annotations",
    };
    Some(Backoff { message, retry, is_transient })
}
