//! Keeps a password that the proxy has refused from being sent again and again.
//!
//! A company's proxy often checks the password with the company's directory, which locks the
//! account after a few failures. But a proxy may also answer 407 to a correct password, for a host
//! that it denies. So once any host has accepted the password, a refusal stops only its own host.
//! Until then, requests go one at a time, and a few refusals stop all hosts.

use std::{collections::HashMap, error::Error, time::Duration};

use belay_connect::error_chain;
use belay_engine::stored::PROXY_REFUSES_PASSWORD;
use http::StatusCode;
use tokio::{sync::Mutex, time::Instant};

/// How hyper describes a refused password, at an HTTP proxy and at a SOCKS proxy. It does not
/// export the types of these errors.
const REFUSALS: [&str; 2] = ["proxy authorization required", "credentials not accepted"];

/// The directory may only have been down, so an operator tries once more after this time.
const RETRY_AFTER: Duration = Duration::from_mins(15);

#[derive(Debug, thiserror::Error)]
#[error("{PROXY_REFUSES_PASSWORD}")]
pub struct RefusedPassword;

pub(super) struct ProxyCheck {
    /// How many hosts may refuse a password that none has accepted, within `RETRY_AFTER`.
    tries: usize,
    password: Mutex<Password>,
}

#[derive(Default)]
struct Password {
    is_accepted: bool,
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
            return Err(RefusedPassword.into());
        };

        let result = request.await;
        let is_refused = match &result {
            // Plain HTTP needs no tunnel, so the proxy's answer takes the place of the server's.
            Ok(response) => status_of(response) == StatusCode::PROXY_AUTHENTICATION_REQUIRED,
            Err(error) => REFUSALS.iter().any(|words| error_chain(error).contains(words)),
        };

        let mut password = match trial {
            Some(password) => password,
            None => self.password.lock().await,
        };
        if !is_refused {
            password.is_accepted |= result.is_ok();
            return result;
        }

        let now = Instant::now();
        password.has_passed = false;
        password.waiting.insert(host.to_owned(), Host { refused: Some(now), last_wanted: now });
        Err(RefusedPassword.into())
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// The proxy answers 407 for the hosts in lower case, and each `-` stands for eight minutes.
    #[rstest]
    #[case::a_denied_host_stops_only_itself(2, "A x A B x y C", "A x A B y C")]
    #[case::also_if_it_comes_first(2, "x x A B x", "x A B")]
    #[case::it_is_tried_again(2, "A x - x - x x", "A x x")]
    #[case::a_wrong_password(2, "x y z x - x y z", "x y")]
    #[case::untried_hosts_come_first(2, "x y A - x y A - x y A B", "x y A B")]
    #[case::then_the_oldest_refusal(2, "x y z - x y z - x y z x y - x y z - x z y", "x y z x y")]
    #[case::a_host_that_nobody_wants_any_more(2, "x y z - x - x", "x y x")]
    #[case::a_single_try(1, "x A B", "x")]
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
            let _answer = check.send(host, request, |status| *status).await;
        }

        assert_eq!(sent.join(" "), expected);
    }
}
