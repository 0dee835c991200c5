//! Checks whether a ScaledObject can be paused.
//!
//! Belay claims each of its pauses with the annotation `pause-owner` on the ScaledObject. The claim
//! names the operator and the target, and expires unless Belay renews it.

use belay_api::limits;

use super::{
    PauseRequest,
    claim::{self, PauseWrite},
};
use crate::{
    observed::{Fact, Scaler, ScalerFacts},
    plan::{Precondition, target_view::Target},
    support::text,
};

/// Why Belay does not claim a ScaledObject's pause.
pub(super) enum PauseObstacle {
    /// Somebody else has paused it, which protects the rollout just as well.
    AlreadyPaused,
    /// It cannot be paused until somebody changes something.
    Permanent(String),
    /// A read or write failed and may succeed soon.
    Transient(String),
}

impl PauseObstacle {
    fn permanent(message: String) -> Self {
        Self::Permanent(text::clipped(message, limits::ITEM_MESSAGE))
    }

    fn transient(message: String) -> Self {
        Self::Transient(text::clipped(message, limits::ITEM_MESSAGE))
    }
}

/// The ScaledObject, if this target can claim it or has claimed it.
pub(super) fn check<'a>(
    target: &Target<'_>,
    request: PauseRequest<'_>,
    read: &'a Fact<Scaler>,
) -> Result<&'a ScalerFacts, PauseObstacle> {
    let name = request.scaled_object;
    let facts = find_scaled_object(name, read)?;

    if facts.deleting {
        return Err(PauseObstacle::permanent(format!("the ScaledObject {name} is being deleted")));
    }
    if !scales(facts, target) {
        return Err(PauseObstacle::permanent(format!(
            "the ScaledObject {name} scales {} {}, not {} {}",
            facts.scales_kind, facts.scales_name, target.workload.kind, target.workload.name
        )));
    }
    if facts.foreign_pause().is_some() || is_claimed_by_another(target, facts) {
        return Err(PauseObstacle::AlreadyPaused);
    }
    if let Some(annotation) = facts.foreign_opt_out(request.mode) {
        let key = annotation.kind.key();
        let value = &annotation.value;
        return Err(PauseObstacle::permanent(format!(
            "somebody else has set {key} to {value:?} on the ScaledObject {name}"
        )));
    }

    // A refused renewal is not an obstacle while the pause is still in place.
    let is_claimed = facts.our_pause(request.mode).is_some() && claim::find_ours(target).is_some();
    if !is_claimed
        && let Some(backoff) = claim::backoff(target.observed, name, PauseWrite::Claim, target.now)
    {
        let message =
            format!("the pause of the ScaledObject {name} is refused: {}", backoff.message);
        return Err(if backoff.is_transient {
            PauseObstacle::transient(message)
        } else {
            PauseObstacle::permanent(message)
        });
    }
    Ok(facts)
}

fn find_scaled_object<'a>(
    name: &str,
    read: &'a Fact<Scaler>,
) -> Result<&'a ScalerFacts, PauseObstacle> {
    match read.get() {
        Ok(Scaler::Found(facts)) => Ok(facts),
        Ok(Scaler::Missing) => {
            Err(PauseObstacle::permanent(format!("there is no ScaledObject {name}")))
        }
        Ok(Scaler::NoKeda) => Err(PauseObstacle::permanent(format!(
            "the cluster serves no ScaledObjects (KEDA is not installed), so {name} cannot be \
             paused"
        ))),
        Err(why) => {
            Err(PauseObstacle::transient(format!("the ScaledObject {name} cannot be read: {why}")))
        }
    }
}

/// Whether the ScaledObject scales the target's workload.
pub(super) fn scales(facts: &ScalerFacts, target: &Target<'_>) -> bool {
    facts.scales_kind == target.workload.kind && facts.scales_name == target.workload.name
}

pub(super) fn precondition(facts: &ScalerFacts) -> Precondition {
    Precondition { uid: facts.uid.clone(), resource_version: facts.resource_version.clone() }
}

/// Whether another target or operator has paused the ScaledObject. Its pause can have the same
/// field manager as ours, so only the claim tells them apart. A claim that is unreadable, has
/// expired or has lost its pause does not count, and may be replaced.
fn is_claimed_by_another(target: &Target<'_>, facts: &ScalerFacts) -> bool {
    let Some(claim_facts) = &facts.claim else { return false };
    facts.has_our_pause()
        && claim_facts.claim.is_some()
        && !claim::is_ours(target, claim_facts)
        && claim_facts.expires > Some(target.now)
}
