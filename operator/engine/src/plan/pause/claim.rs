//! Reads, writes, renews and drops claims.

use belay_api::{Duration, target::TargetStatus};
use jiff::{SignedDuration, Timestamp};

use super::{Request, fresh_read, request};
use crate::{
    observed::{ClaimFacts, Observed, Refusal, Scaler},
    pause::Claim,
    plan::{PauseIntent, Precondition, Step, findings::Findings, target::Target},
    settings::Settings,
    time,
};

/// A claim expires after twice the rollout's deadline plus this margin.
const EXPIRY_MARGIN: SignedDuration = SignedDuration::from_mins(5);
const RETRY_DENIED: SignedDuration = SignedDuration::from_mins(5);
/// The delay after a failed write doubles from one second up to this.
const MAX_RETRY_SECONDS: u64 = 30;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Write {
    Claim,
    Drop,
}

/// Removes the claim, or the annotations of an earlier operator's pause, from a ScaledObject whose
/// target has no workload. The caller must be certain that there is no workload, because this also drops
/// a claim that is in use.
pub fn end_unfollowed_claim(
    facts: &ClaimFacts,
    settings: &Settings,
    now: Timestamp,
) -> Option<Step> {
    drop_claim(facts, None, settings, now).or_else(|| remove_marks(facts))
}

/// Drops the next claim of a target with invalid annotations, which has no rollout to protect.
pub(crate) fn drop_any(
    observed: &Observed,
    stored: Option<&TargetStatus>,
    settings: &Settings,
    now: Timestamp,
) -> Option<Step> {
    let claims = observed.claims.iter();
    claims
        .filter(|facts| refusal(observed, &facts.scaled_object, Write::Drop, now).is_none())
        .find_map(|facts| drop_claim(facts, stored, settings, now))
}

/// Drops a claim if it is this operator's, has expired, or is unreadable and was written by Belay's
/// field manager.
pub(super) fn drop_claim(
    facts: &ClaimFacts,
    stored: Option<&TargetStatus>,
    settings: &Settings,
    now: Timestamp,
) -> Option<Step> {
    let may_drop = match &facts.claim {
        Some(claim) => {
            is_this_operator(claim, stored, settings)
                || facts.expires.map_or(facts.mode.is_some(), |expires| expires <= now)
        }
        None => facts.mode.is_some(),
    };
    let scaled_object = facts.scaled_object.clone();
    may_drop.then(|| Step::DropPause { scaled_object, from: precondition(facts) })
}

/// Removes an earlier operator's pause, unless somebody has claimed it since.
pub(super) fn remove_marks(facts: &ClaimFacts) -> Option<Step> {
    (facts.claim.is_none() && !facts.marks.is_empty()).then(|| Step::RemovePause {
        scaled_object: facts.scaled_object.clone(),
        from: precondition(facts),
        marks: facts.marks.clone(),
    })
}

fn precondition(facts: &ClaimFacts) -> Precondition {
    Precondition { uid: facts.uid.clone(), resource_version: facts.resource_version.clone() }
}

/// An operator that has taken a target over inherits its predecessor's claims.
fn is_this_operator(claim: &Claim, stored: Option<&TargetStatus>, settings: &Settings) -> bool {
    claim.instance == settings.instance
        || stored.is_some_and(|stored| stored.instance.as_ref() == Some(&settings.instance))
}

pub(super) fn is_ours(target: &Target<'_>, facts: &ClaimFacts) -> bool {
    facts.claim.as_ref().is_some_and(|claim| {
        claim.target == target.config.target.as_str()
            && is_this_operator(claim, target.stored, target.settings)
    })
}

/// This target's claim on the requested ScaledObject, from the watch or else from a fresh read.
pub(super) fn ours<'a>(target: &Target<'a>) -> Option<&'a ClaimFacts> {
    let name = request(target)?.scaled_object;
    let is_match = |facts: &&ClaimFacts| facts.scaled_object == name && is_ours(target, facts);
    target.observed.claims.iter().find(is_match).or_else(|| {
        let Some(Scaler::Found(facts)) = fresh_read(target)?.value() else { return None };
        facts.claim.as_ref().filter(is_match)
    })
}

fn lifetime(target: &Target<'_>) -> SignedDuration {
    time::signed(target.config.deadline).saturating_mul(2).saturating_add(EXPIRY_MARGIN)
}

pub(super) fn write(
    target: &Target<'_>,
    request: Request<'_>,
    from: Precondition,
    release: &str,
    since: Timestamp,
) -> Step {
    Step::ClaimPause(PauseIntent {
        scaled_object: request.scaled_object.to_owned(),
        from,
        mode: request.mode,
        claim: Claim {
            instance: target.settings.instance.clone(),
            target: target.config.target.as_str().to_owned(),
            release: release.to_owned(),
            since,
        },
        expires: time::plus(target.now, lifetime(target)),
    })
}

/// A claim is renewed after half of its lifetime. Returns the precondition for that write once it
/// is due.
pub(super) fn renewal(
    target: &Target<'_>,
    facts: &ClaimFacts,
    findings: &mut Findings,
) -> Option<Precondition> {
    let half = time::signed(Duration::from_secs(time::unsigned(lifetime(target)).as_secs() / 2));
    let due = facts.expires.map(|expires| time::plus(expires, -half));
    let retry = refusal(target.observed, &facts.scaled_object, Write::Claim, target.now);
    let Some(later) = due.filter(|due| target.now < *due).or(retry.map(|(_, at)| at)) else {
        return Some(precondition(facts));
    };
    findings.wake(later);
    None
}

/// The API server's answer to a write that Belay is backing off from, and when it will retry.
pub(super) fn refusal<'a>(
    observed: &'a Observed,
    scaled_object: &str,
    write: Write,
    now: Timestamp,
) -> Option<(&'a str, Timestamp)> {
    let refused = observed.pause_refused.as_ref().filter(|refused| {
        refused.scaled_object == scaled_object && refused.is_drop == (write == Write::Drop)
    })?;
    let denied = time::plus(refused.at, RETRY_DENIED);
    let (message, retry) = match &refused.cause {
        Refusal::Failed { message } => {
            let delay = (1_u64 << refused.times.saturating_sub(1).min(5)).min(MAX_RETRY_SECONDS);
            (&**message, time::after(refused.at, Duration::from_secs(delay)))
        }
        Refusal::Denied { message } => (&**message, denied),
        Refusal::Conflict { .. } => ("somebody else owns its annotations", denied),
    };
    (now < retry).then_some((message, retry))
}
