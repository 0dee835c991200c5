//! How the client behaves while a person waits for its answers.
//!
//! The operator can come back in a minute if a registry limits the rate. A command cannot, so it
//! repeats the request instead. It also asks about many repositories at once with one password, and
//! a registry locks the account if each of them fails to log in.

use std::time::Duration;

use tokio::time::Instant;

/// Without a deadline, how long a host may refuse every request before a request fails. If that
/// request is for a later page of tags, the list waits for up to two more minutes, and asks again.
const MAX_REFUSAL: Duration = Duration::from_secs(15);
/// The same for a login that is refused without a delay. That is how Docker Hub answers for a
/// locked account, and further attempts would keep it locked.
const MAX_LOGIN_REFUSAL: Duration = Duration::from_millis(1500);
/// The pauses after a refusal that names no delay.
const PAUSE: Duration = Duration::from_millis(250);
const LOGIN_PAUSE: Duration = Duration::from_secs(1);

/// Makes the client repeat what a rate limit refuses, and check each password only once.
#[derive(Debug, Clone, Copy)]
pub struct Patience {
    /// No request is repeated after this time.
    pub deadline: Option<Instant>,
}

/// A request that a rate limit has refused.
#[derive(Clone, Copy)]
pub(crate) struct Refusal {
    pub(crate) requested_wait: Option<Duration>,
    /// Whether it has sent a password that the registry has not accepted yet.
    pub(crate) is_login: bool,
    /// Since when the host has refused every such request.
    pub(crate) since: Instant,
}

impl Patience {
    /// Whether a delay that starts now is short enough to wait for.
    pub(crate) fn outlasts(self, delay: Duration) -> bool {
        let now = Instant::now();
        now + delay <= self.deadline.unwrap_or(now + MAX_REFUSAL)
    }

    /// Returns the pause before the request is repeated, or `None` to give up.
    pub(crate) fn pause_after(self, refusal: Refusal) -> Option<Duration> {
        let limit = self.deadline.unwrap_or(refusal.since + MAX_REFUSAL);
        let (pause, limit) = match refusal.requested_wait {
            Some(wait) => (wait, limit),
            None if refusal.is_login => (LOGIN_PAUSE, refusal.since + MAX_LOGIN_REFUSAL),
            None => (PAUSE, limit),
        };
        if Instant::now() + pause <= limit { Some(pause) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::at_first(None, None, false, 0, true)]
    #[case::for_too_long(None, None, false, 15, false)]
    #[case::until_the_deadline(Some(60), None, false, 50, true)]
    #[case::a_delay_before_the_deadline(Some(60), Some(40), false, 0, true)]
    #[case::a_delay_after_the_deadline(Some(60), Some(40), false, 30, false)]
    #[case::a_long_delay_without_a_deadline(None, Some(40), false, 0, false)]
    #[case::a_login_once(Some(60), None, true, 0, true)]
    #[case::a_login_twice(Some(60), None, true, 1, false)]
    #[case::a_login_with_a_delay(Some(60), Some(5), true, 1, true)]
    #[tokio::test(start_paused = true)]
    async fn a_refused_request_is_repeated_while_there_is_time(
        #[case] deadline: Option<u64>,
        #[case] requested_wait: Option<u64>,
        #[case] is_login: bool,
        #[case] refused_for: u64,
        #[case] is_repeated: bool,
    ) {
        let since = Instant::now();
        let deadline = deadline.map(|seconds| since + Duration::from_secs(seconds));
        let requested_wait = requested_wait.map(Duration::from_secs);
        tokio::time::advance(Duration::from_secs(refused_for)).await;

        let pause = Patience { deadline }.pause_after(Refusal { requested_wait, is_login, since });
        assert_eq!(pause.is_some(), is_repeated);
    }
}
