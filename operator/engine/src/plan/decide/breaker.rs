//! Stops updates after repeated automatic Rollbacks.

use belay_api::Rollback;
use jiff::Timestamp;

use crate::{
    history::{from_release, rollback_name},
    neighbours::failed_by_environment,
    plan::{common::rollback_status::counts_until, target::Target},
};

/// The breaker is open while at least this many automatic Rollbacks have started in the last 24 hours.
const THRESHOLD: usize = 2;

pub(super) fn open_until(target: &Target<'_>) -> Option<Timestamp> {
    let rollbacks = target.history.rollbacks.iter();
    let mut ends: Vec<Timestamp> = rollbacks
        .filter_map(|one| counts_until(one, target.now).filter(|_| !was_retried(target, one)))
        .collect();
    ends.sort_unstable();
    ends.into_iter().nth_back(THRESHOLD - 1)
}

/// Belay retries a Release that failed because of its environment. Of the Rollbacks from such a Release,
/// only the last one counts towards the breaker.
fn was_retried(target: &Target<'_>, rollback: &Rollback) -> bool {
    let from = from_release(rollback).and_then(|name| target.history.release(name));
    from.filter(|from| failed_by_environment(from, target.config.fail_fast))
        .and_then(|from| target.history.system_rollback(from))
        .is_some_and(|last| rollback_name(last) != rollback_name(rollback))
}
