//! Decides who may use the dashboard.
//!
//! The server acts with the person's kubeconfig, and every other user of the machine and every web
//! site in the person's browser can reach its port. So each request needs the random token. `Host`
//! stops a site that points its own name at 127.0.0.1, and `Origin` stops another site's form.
//!
//! The token is the first part of the path. A cookie would not do, because browsers send it to
//! every port of the host.

use belay_plugin_core::Error;
use http::{
    HeaderMap, Method,
    header::{HOST, ORIGIN},
};

const HOST_NAMES: [&str; 2] = ["127.0.0.1", "localhost"];

pub(super) struct RequestGuard {
    port: u16,
    token: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("The dashboard answers only at 127.0.0.1 or localhost.")]
    Host,
    #[error("The dashboard accepts this request only from its own page.")]
    Origin,
    #[error(
        "Open the whole address that `kubectl release dashboard` printed when it last started."
    )]
    Token,
}

impl RequestGuard {
    pub(super) fn new(port: u16) -> Result<Self, Error> {
        let mut random = [0; 16];
        getrandom::fill(&mut random)
            .map_err(|error| Error::other(format!("make the dashboard's token: {error}")))?;
        Ok(Self { port, token: format!("{:032x}", u128::from_le_bytes(random)) })
    }

    pub(super) fn address(&self) -> String {
        format!("http://127.0.0.1:{}/{}/", self.port, self.token)
    }

    pub(super) fn check(
        &self,
        method: &Method,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<(), Refusal> {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        if !is_own_host(host) {
            return Err(Refusal::Host);
        }

        // A browser sends no origin when it follows a link, and always sends one with a form.
        let is_own_origin = match headers.get(ORIGIN) {
            // A forwarded port may add TLS.
            Some(origin) => {
                ["http", "https"].iter().any(|scheme| *origin == format!("{scheme}://{host}"))
            }
            None => method == Method::GET || method == Method::HEAD,
        };
        if !is_own_origin {
            return Err(Refusal::Origin);
        }

        // The path is `/TOKEN/…`, so the part before its first slash is empty.
        let given_token = path.split('/').nth(1).unwrap_or_default();
        if !self.is_token(given_token) {
            return Err(Refusal::Token);
        }
        Ok(())
    }

    /// Compares every byte, so that the time of an answer does not tell how many were right.
    fn is_token(&self, given: &str) -> bool {
        let pairs = given.bytes().zip(self.token.bytes());
        let difference =
            pairs.fold(0, |difference, (given, expected)| difference | (given ^ expected));
        given.len() == self.token.len() && difference == 0
    }
}

/// The port may be any, because it can be forwarded under another number.
fn is_own_host(host: &str) -> bool {
    match host.split_once(':') {
        Some((name, port)) => HOST_NAMES.contains(&name) && port.parse::<u16>().is_ok(),
        None => HOST_NAMES.contains(&host),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const OWN: &str = "127.0.0.1:4100";

    #[rstest]
    #[case::link("GET /f00d/", OWN, None, Ok(()))]
    #[case::by_name("GET /f00d/target", "localhost:4100", None, Ok(()))]
    #[case::own_form("POST /f00d/action", OWN, Some("http://127.0.0.1:4100"), Ok(()))]
    #[case::no_token("GET /", OWN, None, Err(Refusal::Token))]
    #[case::other_token("GET /f00e/", OWN, None, Err(Refusal::Token))]
    #[case::start_of_token("GET /f0/", OWN, None, Err(Refusal::Token))]
    #[case::longer_token("GET /f00d0/", OWN, None, Err(Refusal::Token))]
    #[case::other_name("GET /f00d/", "localhost.example:4100", None, Err(Refusal::Host))]
    #[case::forwarded("GET /f00d/", "127.0.0.1:4101", None, Ok(()))]
    #[case::with_tls("POST /f00d/action", "localhost", Some("https://localhost"), Ok(()))]
    #[case::no_port("GET /f00d/", "localhost:a.example", None, Err(Refusal::Host))]
    #[case::no_host("GET /f00d/", "", None, Err(Refusal::Host))]
    #[case::no_origin("POST /f00d/action", OWN, None, Err(Refusal::Origin))]
    #[case::hidden_origin("POST /f00d/action", OWN, Some("null"), Err(Refusal::Origin))]
    #[case::neighbour("POST /f00d/action", OWN, Some("http://127.0.0.1:80"), Err(Refusal::Origin))]
    #[case::other_site("GET /f00d/events", OWN, Some("https://a.example"), Err(Refusal::Origin))]
    fn a_request_needs_the_token_and_the_dashboards_own_host_and_origin(
        #[case] request: &str,
        #[case] host: &str,
        #[case] origin: Option<&str>,
        #[case] expected: Result<(), Refusal>,
    ) {
        let guard = RequestGuard { port: 4100, token: "f00d".to_owned() };
        let (method, path) = request.split_once(' ').unwrap();
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().unwrap());
        if let Some(origin) = origin {
            headers.insert(ORIGIN, origin.parse().unwrap());
        }

        assert_eq!(guard.check(&method.parse().unwrap(), path, &headers), expected);
    }

    #[test]
    fn each_start_has_another_token_of_128_bits() {
        let first = RequestGuard::new(4100).unwrap();
        let second = RequestGuard::new(4100).unwrap();

        assert_eq!(first.token.len(), 32);
        assert_ne!(first.token, second.token);
    }
}
