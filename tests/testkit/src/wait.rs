//! Waits for a condition with a deadline. The test bed sleeps nowhere else.

use std::{
    fmt::Display,
    time::{Duration, Instant},
};

use crate::TestbedError;

/// How long a test waits for something that normally takes less than a second, on a busy machine.
pub const SOON: Duration = Duration::from_mins(1);

const INTERVAL: Duration = Duration::from_millis(25);
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// Polls `check` until it returns `Ok`.
///
/// Its `Err` describes the current state, and the timeout error includes the last one.
pub async fn until<T, W: Display, F>(
    what: &str,
    within: Duration,
    mut check: impl FnMut() -> F,
) -> Result<T, TestbedError>
where
    F: Future<Output = Result<T, W>>,
{
    let mut attempts = Attempts::within(within);
    loop {
        let last = match check().await {
            Ok(value) => return Ok(value),
            Err(last) => last.to_string(),
        };
        if !attempts.another().await {
            return Err(TestbedError::Timeout { what: what.to_owned(), within, last });
        }
    }
}

/// The pace of [`until`], for a loop whose check cannot be a closure.
#[derive(Debug)]
pub struct Attempts {
    within: Duration,
    first: Instant,
    latest: Instant,
}

impl Attempts {
    pub fn within(within: Duration) -> Self {
        let now = Instant::now();
        Self { within, first: now, latest: now }
    }

    /// Waits for the next attempt. Returns `false` if the time is up.
    pub async fn another(&mut self) -> bool {
        if self.first.elapsed() >= self.within {
            return false;
        }

        // Back off from a slow server, or polling would take the CPU from what it waits for.
        pause_for((self.latest.elapsed() * 10).clamp(INTERVAL, MAX_INTERVAL)).await;
        self.latest = Instant::now();
        true
    }
}

/// Sleeps for one poll interval.
pub(crate) async fn pause() {
    pause_for(INTERVAL).await;
}

#[expect(clippy::disallowed_methods, reason = "the one wait everything else is built on")]
async fn pause_for(interval: Duration) {
    tokio::time::sleep(interval).await;
}

/// Runs a future to its end from code that may or may not be inside a runtime.
///
/// It runs on a thread of its own, so a test's runtime is neither needed nor blocked by another.
pub fn block_on<T: Send>(future: impl Future<Output = T> + Send) -> std::io::Result<T> {
    let run = || -> std::io::Result<T> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(runtime.block_on(future))
    };
    // The runtime is also dropped on that thread: no runtime may be dropped inside another.
    std::thread::scope(|scope| match scope.spawn(run).join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_timeout_reports_the_last_state() {
        let mut looks = 0;
        let error = until("three looks", Duration::ZERO, || {
            looks += 1;
            std::future::ready(Err::<(), _>(format!("look {looks}")))
        })
        .await
        .unwrap_err();
        assert_eq!(error.to_string(), "waited 0 s for three looks; last seen: look 1");
    }

    #[tokio::test]
    async fn until_returns_the_first_successful_result() {
        let mut looks = 0;
        let result = until("the third look", SOON, || {
            looks += 1;
            std::future::ready(if looks == 3 { Ok(looks) } else { Err("not yet") })
        })
        .await;
        assert_eq!(result.unwrap(), 3);
    }
}
