//! Lets a wait outlast an admission policy's refusal for a while.
//!
//! CI pushes an image, and then signs it. If the operator polls in between, the policy for
//! signatures refuses the update, and accepts the next attempt seconds later.

use std::time::Duration;

use belay_api::target::{Note, StalledReason, TargetStatus};
use belay_engine::notes::{has_note, is_refused_by_rbac_or_belay};
use tokio::time::Instant;

use super::summary::TargetSummary;

/// For how long a wait goes on after it has first seen such a refusal.
const REFUSAL_GRACE: Duration = Duration::from_mins(2);

/// Whether an admission policy refuses the target's update, or the Job of its migration. A refusal
/// by RBAC or by Belay's own rules does not count, because it ends only if a person acts.
pub fn is_refused_by_policy(status: &TargetStatus) -> bool {
    let stall = TargetSummary::from_status(Some(status)).stalled.and_then(|stall| stall.reason);
    match stall {
        Some(StalledReason::ApplyRefused) => !is_refused_by_rbac_or_belay(status),
        Some(StalledReason::MigrationCannotStart) => {
            has_note(&status.conditions, Note::JobRefusedByAdmission)
        }
        _ => false,
    }
}

/// Remembers when a wait first saw a policy's refusal. The stall's own time does not count,
/// because it may have begun with an earlier version.
#[derive(Debug, Default)]
pub struct RefusalTimer {
    first_seen: Option<Instant>,
}

impl RefusalTimer {
    /// Records that the wait sees a refusal `now`, and tells whether it must give up.
    pub fn has_run_out(&mut self, now: Instant) -> bool {
        now - *self.first_seen.get_or_insert(now) >= REFUSAL_GRACE
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::a_policy("ApplyRefused", "unsigned", None, true)]
    #[case::rbac("ApplyRefused", "", Some("PermissionMissing"), false)]
    #[case::belays_own_rule("ApplyRefused", "", Some("RefusedByBelay"), false)]
    #[case::a_policy_for_jobs("MigrationCannotStart", "", Some("JobRefusedByAdmission"), true)]
    #[case::no_template_for_the_job("MigrationCannotStart", "", None, false)]
    #[case::another_stall("FieldConflict", "", None, false)]
    fn only_a_policys_refusal_may_end_by_itself(
        #[case] stall: &str,
        #[case] message: &str,
        #[case] note: Option<&str>,
        #[case] expected: bool,
    ) {
        let condition = |kind: &str, reason: &str| {
            json!({
                "type": kind, "status": "True", "reason": reason, "message": message,
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let mut conditions = vec![condition("Ready", "Stalled"), condition("Stalled", stall)];
        conditions.extend(note.map(|note| condition(note, note)));
        let status = serde_json::from_value(json!({ "conditions": conditions })).unwrap();

        assert_eq!(is_refused_by_policy(&status), expected);
    }
}
