//! Decides how urgent a target's reconcile is, so that a rollback never waits behind routine work.

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    conditions::{find, find_true},
    reasons::TargetReadyReason,
};
use belay_engine::history::has_ended;

use super::Contents;
use crate::{key::TargetId, queue::Priority};

impl Contents {
    /// How urgent a target's reconcile is. This reads no Releases, because they are costly to
    /// unpack and may not be listed yet.
    pub(super) fn priority(&self, target: &TargetId, prefix: &AnnotationPrefix) -> Priority {
        let group = self.target_and_peers(target);
        let mut rollbacks = group.iter().flat_map(|id| self.rollbacks.of_target(id));
        // A new Rollback has no status yet, and it counts as one that has not ended.
        if rollbacks.any(|rollback| !has_ended(rollback)) {
            return Priority::Rollback;
        }
        if self.is_unsettled(target, prefix) { Priority::Rollout } else { Priority::Routine }
    }

    /// Whether a target is rolling out, has failed, or lacks available pods.
    fn is_unsettled(&self, target: &TargetId, prefix: &AnnotationPrefix) -> bool {
        let Some(workload) = self.workloads.owner(target) else { return false };
        let Some(release_target) = self.release_targets.get(target) else { return false };
        let Some(status) = &release_target.status else { return false };

        let is_progressing = find_true(&status.conditions, "Progressing").is_some();
        let has_failed = find(&status.conditions, "Ready")
            .is_some_and(|ready| ready.reason.parse().ok() == Some(TargetReadyReason::Failed));

        // Belay applies the image before it writes the status.
        let applied = workload.facts.annotations.get(&prefix.key(AnnotationKey::Release));
        let has_just_begun = applied.is_some() && applied != status.active.as_ref();
        let rollout = &workload.facts.rollout;
        is_progressing
            || has_failed
            || has_just_begun
            || rollout.available < rollout.desired_replicas
    }
}
