//! Counts whether KEDA's pauses work.
//!
//! Belay pauses a ScaledObject before it applies an image, and resumes it afterwards. Both are only
//! requests to KEDA. The metrics call one *proven* if KEDA was seen to act on it in time.

use belay_api::{
    NamedValue as _,
    conditions::find,
    target::{Note, ProgressingReason, TargetStatus},
};
use belay_clock::between;
use belay_engine::plan::PlannedEvent;

use crate::{key::Key, metrics::PauseProof, operator::Operator, stores::Snapshot};

impl Operator {
    /// Counts a KEDA pause as proven if it was in effect when an image was applied. Each pause is
    /// counted once.
    pub(super) fn count_proven_pause(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        events: &[PlannedEvent],
    ) {
        // A claim is the annotation that says which operator has paused a ScaledObject, and when.
        let mut claims = snapshot.claims.iter().filter_map(|facts| facts.claim.as_ref());
        let Some(own_claim) = claims.find(|claim| claim.instance == self.settings.instance) else {
            return;
        };

        let since = own_claim.since;
        let last_counted = self.memory.with(key, |state| state.counted_pause_since.replace(since));
        let is_new = last_counted != Some(since);
        let was_paused = events.iter().all(|event| event.reason != Note::RolledUnpaused.as_str());
        if is_new && was_paused {
            self.metrics.record_pause_proof(PauseProof::Proven);
            let duration = between(since, self.clock.now());
            self.metrics.record_pause_proof_duration(duration);
        }
    }

    /// Counts the outcome of a KEDA pause when the reason of the condition `Progressing` shows it.
    pub(super) fn count_pause_outcome(&self, old: Option<&TargetStatus>, new: &TargetStatus) {
        match (old.and_then(progressing_reason), progressing_reason(new)) {
            // This pause was counted when the reason first appeared.
            (Some(ProgressingReason::CouldNotFreeze), _) => {}
            (_, Some(ProgressingReason::CouldNotFreeze)) => {
                self.metrics.record_pause_proof(PauseProof::Unproven);
            }
            (Some(ProgressingReason::Resuming), Some(ProgressingReason::Baking)) => {
                self.metrics.record_pause_proof(PauseProof::Resumed);
            }
            _ => {}
        }
    }

    /// Counts the pauses and resumes that the new events report as unproven.
    pub(super) fn count_unproven_pauses(&self, new_events: &[PlannedEvent]) {
        for event in new_events {
            if event.reason == Note::RolledUnpaused.as_str() {
                self.metrics.record_pause_proof(PauseProof::Unproven);
            } else if event.reason == Note::ResumeUnproven.as_str() {
                self.metrics.record_pause_proof(PauseProof::ResumeUnproven);
            }
        }
    }
}

fn progressing_reason(status: &TargetStatus) -> Option<ProgressingReason> {
    find(&status.conditions, "Progressing")?.reason.parse().ok()
}
