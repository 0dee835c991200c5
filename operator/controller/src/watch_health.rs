//! Makes the operator unready while the watch of a kind that it needs keeps failing.
//!
//! The stores then show an old state, and the operator would seem to work while it misses every
//! change. A restart would not help, so liveness does not depend on the watches.

use std::time::Duration;

use tokio::time::Instant;

use crate::{admin::NotReady, handle::OperatorHandle, stores::Kind};

/// An API server that restarts is back within this time.
const PATIENCE: Duration = Duration::from_mins(2);

/// How the watch of one required kind is doing.
pub(crate) struct WatchHealth {
    kind: Kind,
    handle: OperatorHandle,
    failing_since: Option<Instant>,
    is_overdue: bool,
}

impl WatchHealth {
    pub(crate) fn new(kind: Kind, handle: OperatorHandle) -> Self {
        Self { kind, handle, failing_since: None, is_overdue: false }
    }

    /// Only a failure makes the operator unready, so a list that merely takes long does not.
    pub(crate) fn record_failure(&mut self, error: &str, now: Instant) {
        let since = *self.failing_since.get_or_insert(now);
        if now - since < PATIENCE {
            return;
        }

        let cause = NotReady::WatchFails { kind: self.kind.to_string(), error: error.to_owned() };
        if !self.is_overdue {
            tracing::error!(%cause, "the operator is not ready until the watch works again");
        }
        self.is_overdue = true;
        self.handle.set_watch_failure(self.kind, Some(cause));
    }

    pub(crate) fn record_success(&mut self) {
        self.failing_since = None;
        if self.is_overdue {
            self.is_overdue = false;
            tracing::info!(kind = %self.kind, "the watch works again");
            self.handle.set_watch_failure(self.kind, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::Inspect as _;

    #[test]
    fn the_operator_is_unready_from_two_minutes_of_failures_until_every_watch_works() {
        let handle = OperatorHandle::default();
        handle.set_ready();
        let start = Instant::now();
        let fail = |health: &mut WatchHealth, second| {
            health.record_failure("forbidden", start + Duration::from_secs(second));
            handle.check_ready().is_ok()
        };
        let mut releases = WatchHealth::new(Kind::Release, handle.clone());
        let mut rollbacks = WatchHealth::new(Kind::Rollback, handle.clone());

        assert!(fail(&mut releases, 0));
        releases.record_success();
        assert_eq!([100, 219, 220].map(|second| fail(&mut releases, second)), [true, true, false]);
        assert_eq!([100, 220].map(|second| fail(&mut rollbacks, second)), [false, false]);
        assert!(handle.check_alive().is_ok());

        releases.record_success();
        let cause = handle.check_ready().unwrap_err().to_string();
        assert!(cause.contains("Rollback") && cause.contains("forbidden"), "{cause}");
        rollbacks.record_success();
        assert!(handle.check_ready().is_ok());
    }
}
