//! Stops updates after repeated automatic Rollbacks, like a circuit breaker: while it is *open*, no
//! update starts.
//!
//! If one release after another fails, the next one probably fails too, and each try disturbs the
//! workload. A person should look first. Once an update has become healthy, that reason is gone.

use belay_api::{Rollback, reasons::BlockedReason};
use jiff::{SignedDuration, Timestamp};

use crate::{
    history::{
        Evidence, History, activations, created, excuse, from_release_name, is_group_rollback,
        is_system, last_activation, rollback_name,
    },
    stored::blocked::Block,
    support::time,
};

/// How long an automatic Rollback counts towards the breaker.
const BREAKER_WINDOW: SignedDuration = SignedDuration::from_hours(24);

/// The breaker is open while at least this many automatic Rollbacks have started in the last 24
/// hours.
const ROLLBACKS_TO_OPEN: usize = 2;

/// When updates may go on, if the breaker is open. `fail_fast` is the target's setting.
pub(crate) fn open_until(history: &History<'_>, fail_fast: bool) -> Option<Timestamp> {
    let mut expiries = Vec::new();
    for rollback in &history.rollbacks {
        if let Some(expiry) = counts_towards_breaker_until(rollback, history.now)
            && counts_towards_breaker(history, rollback, fail_fast)
            && !is_followed_by_healthy_update(history, rollback)
        {
            expiries.push(expiry);
        }
    }

    expiries.sort_unstable();
    // The breaker closes when so many have expired that fewer than `ROLLBACKS_TO_OPEN` are left.
    expiries.into_iter().nth_back(ROLLBACKS_TO_OPEN - 1)
}

/// Until when an attempted automatic Rollback counts towards the breaker; `None` once it does not.
pub(crate) fn counts_towards_breaker_until(
    rollback: &Rollback,
    now: Timestamp,
) -> Option<Timestamp> {
    // A Rollback that only follows another member's shows no failure of this target.
    if !is_system(rollback) || is_group_rollback(rollback) {
        return None;
    }
    let status = rollback.status.as_ref()?;
    // A Rollback that ended before its first attempt has changed nothing.
    let was_attempted = status.attempt_count.is_some();
    if !was_attempted {
        return None;
    }

    let until = time::after_signed(status.start_time.as_ref()?.0, BREAKER_WINDOW);
    (now < until).then_some(until)
}

/// Whether an update has begun after the Rollback and has become healthy. One that an analysis or a
/// policy has rolled back afterwards does not count.
fn is_followed_by_healthy_update(history: &History<'_>, rollback: &Rollback) -> bool {
    let rolled_back = created(&rollback.metadata);
    history.releases.iter().any(|release| {
        let mut later =
            activations(release).iter().filter(|run| Some(run.start_time.0) > rolled_back);
        later.any(|run| history.is_healthy_update(release, run))
            && history.system_rollback(release).is_none_or(is_group_rollback)
    })
}

/// Whether a Rollback counts towards the breaker. It does not if the release was not at fault: a
/// comparison has shown that, or a later try has worked. If the cluster keeps a release from
/// starting, only its last try counts.
fn counts_towards_breaker(history: &History<'_>, rollback: &Rollback, fail_fast: bool) -> bool {
    let Some(from) = from_release_name(rollback).and_then(|name| history.release(name)) else {
        return true;
    };
    if excuse(from).is_some() {
        return false;
    }

    let evidence = Evidence::from_release(from, fail_fast);
    // Belay has rolled back the Release's last run. If the cluster kept the release from starting,
    // only that Rollback counts.
    if let Some(last) = history.system_rollback(from) {
        return rollback_name(last) == rollback_name(rollback) || evidence != Evidence::Excused;
    }

    // The last run was not rolled back, so it may be a later try that has cleared the Release.
    let was_tried_again =
        last_activation(from).map(|run| run.start_time.0) > created(&rollback.metadata);
    let was_excused = Block::from_release(from, &history.settings.prefix)
        .is_some_and(|block| block.reason == BlockedReason::BlockedTemporarily);
    !(was_tried_again && (was_excused || evidence == Evidence::Proven))
}
