//! Lets a wait outlast an admission policy's refusal for a while.
//!
//! CI pushes an image, and then signs it. If the operator polls in between, the policy for
//! signatures refuses the update, and accepts the next attempt seconds later.

use std::time::Duration;

use belay_api::target::{StalledReason, TargetStatus};
use belay_engine::stored::reports_lack_of_permission;
use tokio::time::Instant;

use super::summary::TargetSummary;

/// For how long a wait goes on after it has first seen such a refusal.
const REFUSAL_GRACE: Duration = Duration::from_mins(2);

/// Whether an admission policy refuses the target's update. A refusal by RBAC or by Belay's own
/// rules does not count, because it ends only if a person acts.
pub fn is_refused_by_policy(status: &TargetStatus) -> bool {
    let stall = TargetSummary::from_status(Some(status)).stalled.and_then(|stall| stall.reason);
    stall == Some(StalledReason::ApplyRefused) && !reports_lack_of_permission(status)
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
