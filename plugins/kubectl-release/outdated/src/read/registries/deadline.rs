//! The one time limit of a whole scan.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline(pub Option<Instant>);

#[derive(Debug, thiserror::Error)]
#[error("no answer in time; allow more with --timeout")]
pub(crate) struct TimeIsUp;

impl Deadline {
    /// A limit of zero means none, as for `--request-timeout`.
    pub(crate) fn after(limit: Duration) -> Self {
        Self(if limit.is_zero() { None } else { Some(Instant::now() + limit) })
    }

    pub(crate) fn has_passed(self) -> bool {
        self.0.is_some_and(|deadline| deadline <= Instant::now())
    }

    /// Runs `work` until the deadline. After that, it does not even start it.
    pub(crate) async fn limit<T>(self, work: impl Future<Output = T>) -> Result<T, TimeIsUp> {
        match self.0 {
            None => Ok(work.await),
            Some(_) if self.has_passed() => Err(TimeIsUp),
            Some(deadline) => timeout_at(deadline, work).await.map_err(|_| TimeIsUp),
        }
    }
}
