//! Keeps a password that the proxy has refused from being sent again and again.
//!
//! A company's proxy often checks the password with the company's directory, which locks the
//! account after a few failures. But a proxy may also answer 407 to a correct password, for a host
//! that it denies. So once any host has accepted the password, a refusal stops only its own host.
//! Until then, requests go one at a time, and a few refusals stop all hosts. If a host refuses a
//! password that it had accepted, the password has probably expired, and no acceptance counts.

use std::{
    collections::{HashMap, HashSet},
    error::Error,
    time::Duration,
};

use belay_connect::error_chain;
use http::StatusCode;
use tokio::{sync::Mutex, time::Instant};

/// How hyper describes a refused password, at an HTTP proxy and at a SOCKS proxy. It does not
/// export the types of these errors.
const REFUSALS: [&str; 2] = ["proxy authorization required", "credentials not accepted"];

/// The directory may only have been down, so an operator tries once more after this time.
const RETRY_AFTER: Duration = Duration::from_mins(15);

#[derive(Debug, thiserror::Error)]
#[error("the proxy has refused the password (407)")]
pub struct RefusedPassword {
    /// The host for which the proxy has refused it. That is another than the request's own, if an
    /// earlier refusal has kept the request from being sent.
    pub host: String,
}

/// Whether a proxy has refused to open a connection, for a wrong password or for lack of one.
pub fn is_proxy_refusal(error: &(dyn Error + 'static)) -> bool {
    let causes = error_chain(error);
    REFUSALS.iter().any(|words| causes.contains(words))
}

pub(super) struct ProxyCheck {
    /// How many hosts may refuse a password that none has accepted, within `RETRY_AFTER`.
    tries: usize,
    password: Mutex<Password>,
}

#[derive(Default)]
struct Password {
    is_accepted: bool,
    /// The hosts that have accepted it, and not refused it since. They outlast `is_accepted`,
    /// because a connection that is still open sends no password, and so seems to accept it anew.
    accepted_by: HashSet<String>,
    /// Whether the last request that has tried it was not refused.
    has_passed: bool,
    /// The hosts that wait for a try.
    waiting: HashMap<String, Host>,
}

#[derive(Clone, Copy)]
struct Host {
    refused: Option<Instant>,
    last_wanted: Instant,
}

fn is_recent(time: Instant) -> bool {
    time.elapsed() < RETRY_AFTER
}

impl Password {
    /// Lets the host wait for a try, and returns whether that may start now.
    fn take_turn(&mut self, host: &str, tries: usize) -> bool {
        let refused = self.waiting.get(host).and_then(|known| known.refused);
        self.waiting.insert(host.to_owned(), Host { refused, last_wanted: Instant::now() });
        self.waiting.retain(|_, other| is_recent(other.last_wanted));
        if refused.is_some_and(is_recent) {
            return false;
        }

        // Otherwise hosts that the proxy denies could use up the tries of every round.
        let has_to_yield = self.waiting.values().any(|other| other.refused < refused);
        let refusals = self.waiting.values().filter(|other| other.refused.is_some_and(is_recent));
        self.is_accepted || (refusals.count() < tries && !has_to_yield)
    }

    /// Returns the refusal that keeps a host waiting: its own, or else the latest.
    fn refusal_for(&self, host: &str) -> RefusedPassword {
        let refused = self.waiting.iter().filter(|(_, known)| known.refused.is_some());
        let cause = refused.max_by_key(|(name, known)| (*name == host, known.refused));
        RefusedPassword { host: cause.map_or(host, |(name, _)| name).to_owned() }
    }

    fn record_acceptance(&mut self, host: &str) {
        self.is_accepted = true;
        self.accepted_by.insert(host.to_owned());
    }

    fn record_refusal(&mut self, host: &str) {
        if self.accepted_by.remove(host) {
            self.is_accepted = false;
        }
        self.has_passed = false;

        let now = Instant::now();
        self.waiting.insert(host.to_owned(), Host { refused: Some(now), last_wanted: now });
    }
}

impl ProxyCheck {
    pub(super) fn new(tries: usize) -> Self {
        Self { tries, password: Mutex::default() }
    }

    pub(super) async fn send<T, E: Error + From<RefusedPassword> + 'static>(
        &self,
        host: &str,
        request: impl Future<Output = Result<T, E>>,
        status_of: fn(&T) -> StatusCode,
    ) -> Result<T, E> {
        let mut password = self.password.lock().await;
        // A request that tries the password keeps the lock, so that the others wait for its end.
        let is_open = password.is_accepted || password.has_passed;
        let trial = if is_open && !password.waiting.contains_key(host) {
            drop(password);
            None
        } else if password.take_turn(host, self.tries) {
            password.has_passed = true;
            password.waiting.remove(host);
            Some(password)
        } else {
            return Err(password.refusal_for(host).into());
        };

        let result = request.await;
        let is_refused = match &result {
            // Plain HTTP needs no tunnel, so the proxy's answer takes the place of the server's.
            Ok(response) => status_of(response) == StatusCode::PROXY_AUTHENTICATION_REQUIRED,
            Err(error) => is_proxy_refusal(error),
        };

        let mut password = match trial {
            Some(password) => password,
            None => self.password.lock().await,
        };
        if is_refused {
            password.record_refusal(host);
            return Err(password.refusal_for(host).into());
        }
        if result.is_ok() {
            password.record_acceptance(host);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// The proxy answers 407 where a host is in lower case, and each `-` stands for eight minutes.
    #[rstest]
    #[case::a_denied_host_stops_only_itself(2, "A x A B x y C", "A x A B y C")]
    #[case::also_if_it_comes_first(2, "x x A B x", "x A B")]
    #[case::it_is_tried_again(2, "A x - x - x x", "A x x")]
    #[case::a_wrong_password(2, "x y z x - x y z", "x y")]
    #[case::untried_hosts_come_first(2, "x y A - x y A - x y A B", "x y A B")]
    #[case::then_the_oldest_refusal(2, "x y z - x y z - x y z x y - x y z - x z y", "x y z x y")]
    #[case::a_host_that_nobody_wants_any_more(2, "x y z - x - x", "x y x")]
    #[case::a_single_try(1, "x A B", "x")]
    #[case::an_expired_password(2, "A B C D a b c d - a b c d - a b c d", "A B C D a b c d")]
    #[case::an_open_connection_hides_no_expiry(2, "A B C D a B c d B", "A B C D a B c")]
    #[case::a_host_that_is_denied_later(2, "A B a B x y B - - a B", "A B a B x y B a B")]
    #[case::an_expiry_with_a_single_try(1, "A B a b", "A B a")]
    #[tokio::test(start_paused = true)]
    async fn these_requests_reach_the_proxy(
        #[case] tries: usize,
        #[case] wanted: &str,
        #[case] expected: &str,
    ) {
        let check = ProxyCheck::new(tries);
        let mut sent = Vec::new();
        for host in wanted.split(' ') {
            tokio::time::advance(Duration::from_secs(if host == "-" { 480 } else { 1 })).await;
            if host == "-" {
                continue;
            }

            let is_denied = host == host.to_lowercase();
            let request = async {
                sent.push(host);
                let denial = StatusCode::PROXY_AUTHENTICATION_REQUIRED;
                Ok::<_, RefusedPassword>(if is_denied { denial } else { StatusCode::OK })
            };
            let _answer = check.send(&host.to_lowercase(), request, |status| *status).await;
        }

        assert_eq!(sent.join(" "), expected);
    }

    #[tokio::test(start_paused = true)]
    async fn an_error_names_a_host_that_the_proxy_has_refused() {
        let check = ProxyCheck::new(2);
        let mut named = Vec::new();
        for host in ["x", "y", "z", "x"] {
            tokio::time::advance(Duration::from_secs(1)).await;
            let request =
                async { Ok::<_, RefusedPassword>(StatusCode::PROXY_AUTHENTICATION_REQUIRED) };
            named.push(check.send(host, request, |status| *status).await.unwrap_err().host);
        }

        assert_eq!(named, ["x", "y", "y", "x"]);
    }
}
