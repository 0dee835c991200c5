//! Stops updates after repeated automatic Rollbacks, like a circuit breaker: while it is *open*, no
//! update starts.
//!
//! If one release after another fails, the next one probably fails too, and each try disturbs the
//! workload. A person should look first.

use belay_api::{Rollback, reasons::BlockedReason};
use jiff::Timestamp;

use crate::{
    history::{Evidence, created, excuse, from_release_name, last_activation, rollback_name},
    plan::{common::rollback_status::counts_towards_breaker_until, target_view::Target},
};

/// The breaker is open while at least this many automatic Rollbacks have started in the last 24
/// hours.
const ROLLBACKS_TO_OPEN: usize = 2;

/// When updates may go on, if the breaker is open.
pub(super) fn open_until(target: &Target<'_>) -> Option<Timestamp> {
    let rollbacks = target.history.rollbacks.iter();
    let mut expiries: Vec<Timestamp> = rollbacks
        .filter(|rollback| counts_towards_breaker(target, rollback))
        .filter_map(|rollback| counts_towards_breaker_until(rollback, target.now))
        .collect();
    expiries.sort_unstable();
    // The breaker closes when so many have expired that fewer than `ROLLBACKS_TO_OPEN` are left.
    expiries.into_iter().nth_back(ROLLBACKS_TO_OPEN - 1)
}

/// Whether a Rollback counts towards the breaker. It does not if the release was not at fault: a
/// comparison has shown that, or a later try has worked. If the cluster keeps a release from
/// starting, only its last try counts.
fn counts_towards_breaker(target: &Target<'_>, rollback: &Rollback) -> bool {
    let Some(from) = from_release_name(rollback).and_then(|name| target.history.release(name))
    else {
        return true;
    };
    if excuse(from).is_some() {
        return false;
    }

    // Belay has rolled back the Release's last run. If the cluster kept the release from starting,
    // only that Rollback counts.
    if let Some(last) = target.history.system_rollback(from) {
        return rollback_name(last) == rollback_name(rollback)
            || target.evidence(from) != Evidence::Excused;
    }

    // The last run was not rolled back, so it may be a later try that has cleared the Release.
    let was_tried_again =
        last_activation(from).map(|run| run.start_time.0) > created(&rollback.metadata);
    let was_excused =
        target.block(from).is_some_and(|block| block.reason == BlockedReason::BlockedTemporarily);
    !(was_tried_again && (was_excused || target.evidence(from) == Evidence::Proven))
}
