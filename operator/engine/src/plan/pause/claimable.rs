//! Checks whether a ScaledObject can be paused.

use belay_api::limits;

use super::{
    PauseRequest,
    claim::{self, PauseWrite},
};
use crate::{
    observed::{Fact, Refusal, Scaler, ScalerFacts},
    plan::{Precondition, target::Target},
    text,
};

pub(super) enum PauseObstacle {
    /// Somebody else has paused it, which protects the rollout just as well.
    AlreadyPaused,
    /// It cannot be paused until somebody changes something.
    Permanent(String),
    /// A read or write failed and may succeed soon.
    Transient(String),
}

/// The ScaledObject, if this target can claim it or has claimed it.
pub(super) fn check<'a>(
    target: &Target<'_>,
    request: PauseRequest<'_>,
    read: &'a Fact<Scaler>,
) -> Result<&'a ScalerFacts, PauseObstacle> {
    let name = request.scaled_object;
    let clipped = |message| text::clipped(message, limits::ITEM_MESSAGE);
    let permanent = |message| Err(PauseObstacle::Permanent(clipped(message)));
    let transient = |message| Err(PauseObstacle::Transient(clipped(message)));

    let facts = match read.get() {
        Ok(Scaler::Found(facts)) => facts.as_ref(),
        Ok(Scaler::Missing) => return permanent(format!("there is no ScaledObject {name}")),
        Ok(Scaler::NoKeda) => {
            return permanent(format!(
                "the cluster serves no ScaledObjects (KEDA is not installed), so {name} cannot be \
                 paused"
            ));
        }
        Err(why) => return transient(format!("the ScaledObject {name} cannot be read: {why}")),
    };

    if facts.deleting {
        return permanent(format!("the ScaledObject {name} is being deleted"));
    }
    if !scales(facts, target) {
        return permanent(format!(
            "the ScaledObject {name} scales {} {}, not {} {}",
            facts.scales_kind, facts.scales_name, target.workload.kind, target.workload.name
        ));
    }
    if facts.foreign_pause().is_some() || is_claimed_by_another(target, facts) {
        return Err(PauseObstacle::AlreadyPaused);
    }
    if let Some(key) = facts.refusal(request.mode) {
        let value = &key.value;
        let key = key.kind.key();
        return permanent(format!(
            "somebody else has set {key} to {value:?} on the ScaledObject {name}"
        ));
    }

    let is_claimed = facts.our_pause(request.mode).is_some() && claim::ours(target).is_some();
    if is_claimed {
        return Ok(facts);
    }
    let Some((answer, _)) = claim::refusal(target.observed, name, PauseWrite::Claim, target.now)
    else {
        return Ok(facts);
    };
    let message = format!("the pause of the ScaledObject {name} is refused: {answer}");
    match target.observed.pause_refused.as_ref().map(|refused| &refused.cause) {
        Some(Refusal::Failed { .. }) => transient(message),
        _ => permanent(message),
    }
}

/// Whether the ScaledObject scales the target's workload.
pub(super) fn scales(facts: &ScalerFacts, target: &Target<'_>) -> bool {
    facts.scales_kind == target.workload.kind && facts.scales_name == target.workload.name
}

pub(super) fn precondition(facts: &ScalerFacts) -> Precondition {
    Precondition { uid: facts.uid.clone(), resource_version: facts.resource_version.clone() }
}

fn is_claimed_by_another(target: &Target<'_>, facts: &ScalerFacts) -> bool {
    facts.has_our_pause()
        && facts.claim.as_ref().is_some_and(|other| {
            other.claim.is_some()
                && !claim::is_ours(target, other)
                && other.expires > Some(target.now)
        })
}
