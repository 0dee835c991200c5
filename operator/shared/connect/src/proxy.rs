//! Chooses a proxy from the kubeconfig or the environment as kubectl does.
//!
//! When a proxy fails, users tend to suspect the API server. So each error here names the proxy,
//! and the setting that it comes from.

use std::{error::Error, fmt};

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use kube::Config;
use tower::BoxError;

use crate::{
    Environment, Overrides, error_chain, matches_no_proxy, nonempty, redact,
    uri::{has_host, is_loopback, with_port},
    variable,
};

const SOCKS_PORT: u16 = 1080;

/// A proxy, and the setting that configured it.
#[derive(Clone)]
pub struct Proxy {
    pub(crate) uri: Uri,
    /// hyper's parsed form of the proxy, which holds the user and password from its URL.
    pub(crate) login: Intercept,
    setting: ProxySetting,
}

/// The setting that names a proxy.
#[derive(Clone, Copy)]
enum ProxySetting {
    Flag,
    Kubeconfig,
    Variable(&'static str),
}

impl fmt::Display for ProxySetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Flag => "--proxy-url",
            Self::Kubeconfig => "proxy-url of the kubeconfig",
            Self::Variable(name) => name,
        })
    }
}

/// A proxy is misconfigured or cannot be used.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub struct ProxyError {
    pub reason: String,
    /// What the user can do about it.
    pub hint: String,
}

impl ProxyError {
    /// Finds a proxy error among an error and its causes.
    pub fn find_in<'e>(error: &'e (dyn Error + 'static)) -> Option<&'e Self> {
        std::iter::successors(Some(error), |&error| error.source())
            .find_map(|cause| cause.downcast_ref())
    }
}

impl Proxy {
    /// Returns the configured proxy or, like kubectl, the environment's proxy for this host.
    ///
    /// # Errors
    ///
    /// Fails if the proxy is unusable. There is no fallback to a direct connection.
    pub fn choose(
        config: &Config,
        overrides: &Overrides,
        environment: &Environment,
    ) -> Result<Option<Self>, ProxyError> {
        let server = &config.cluster_url;
        if let Some(proxy) = &config.proxy_url {
            let is_from_flag = nonempty(overrides.proxy_url.as_ref()).is_some();
            let setting = if is_from_flag { ProxySetting::Flag } else { ProxySetting::Kubeconfig };
            return Self::parse(&proxy.to_string(), setting, server).map(Some);
        }

        let variables = match server.scheme_str() {
            Some("http") => ["HTTP_PROXY", "http_proxy"],
            _ => ["HTTPS_PROXY", "https_proxy"],
        };
        let Some((name, url)) = first_set(environment, variables) else { return Ok(None) };

        let (_name, no_proxy_list) =
            first_set(environment, ["NO_PROXY", "no_proxy"]).unwrap_or_default();
        // Go never uses the environment's proxy for loopback hosts.
        if is_loopback(server) || matches_no_proxy(server, no_proxy_list) {
            return Ok(None);
        }
        Self::parse(url, ProxySetting::Variable(name), server).map(Some)
    }

    fn parse(url: &str, setting: ProxySetting, server: &Uri) -> Result<Self, ProxyError> {
        let invalid = |problem: &str| ProxyError {
            reason: format!("the proxy {} {problem}", redact::without_user(url)),
            hint: format!("it is set in {setting}; write http://, https:// or socks5://HOST:PORT"),
        };

        // hyper parses a proxy's URL only as part of a matcher, so this one matches every server.
        let matcher = Matcher::builder().all(url.trim()).build();
        let intercept = match matcher.intercept(server) {
            Some(intercept) if has_host(intercept.uri()) => intercept,
            _ => return Err(invalid("is not a proxy's URL")),
        };

        let uri = match intercept.uri().scheme_str() {
            Some("http" | "https") => intercept.uri().clone(),
            Some("socks5" | "socks5h") => with_port(intercept.uri(), SOCKS_PORT)
                .ok_or_else(|| invalid("is not a proxy's URL"))?,
            _ => return Err(invalid("is of a kind that kubectl does not use either")),
        };
        Ok(Self { uri, login: intercept, setting })
    }

    pub(crate) fn is_socks(&self) -> bool {
        self.uri.scheme_str().is_some_and(|scheme| scheme.starts_with("socks"))
    }

    /// Returns the URL without user and password.
    pub fn redacted_url(&self) -> String {
        redact::url(&self.uri)
    }

    fn error(&self, problem: &str) -> BoxError {
        let advice = match self.setting {
            ProxySetting::Variable(_) => {
                "; name the API server in NO_PROXY if it can be reached directly"
            }
            ProxySetting::Flag | ProxySetting::Kubeconfig => "",
        };

        Box::new(ProxyError {
            reason: format!("the proxy {} {problem}", self.redacted_url()),
            hint: format!("the proxy is set in {}{advice}", self.setting),
        })
    }

    pub(crate) fn connect_error(&self, error: &dyn Error) -> BoxError {
        self.error(&format!("cannot be connected to: {}", error_chain(error)))
    }

    /// Describes a failed handshake with the proxy, without blaming the API server. hyper does not
    /// export the types of these errors, so only their messages tell them apart.
    pub(crate) fn handshake_error(&self, server: &Uri, error: &dyn Error) -> BoxError {
        let message = error.to_string();
        let login_words = ["authorization", "authentication", "credentials"];
        if login_words.iter().any(|word| message.contains(word)) {
            let has_login = self.login.raw_auth().is_some() || self.login.basic_auth().is_some();
            return self.error(if has_login {
                "does not accept the user and the password of its URL"
            } else {
                "asks for a user and a password, and its URL has none"
            });
        }

        // The messages read like `tunnel error: unsuccessful`.
        let (_, cause) = message.rsplit_once(" error: ").unwrap_or(("", &message));
        let reason = if cause == "unsuccessful" {
            "it refused"
        } else if cause.starts_with("unexpected") || cause.starts_with("io error") {
            "the connection broke off"
        } else {
            cause
        };
        let target = match server.authority() {
            Some(authority) => authority.as_str(),
            None => "the API server",
        };
        self.error(&format!("opened no tunnel to {target}: {reason}"))
    }
}

/// Returns the name and value of the first of these variables that is not empty.
fn first_set<'e>(
    environment: &'e Environment,
    names: [&'static str; 2],
) -> Option<(&'static str, &'e str)> {
    names.into_iter().find_map(|name| Some((name, variable(environment, name)?)))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn chosen(server: &str, variables: &[(&str, &str)]) -> Result<Option<String>, ProxyError> {
        let environment = variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        let proxy = Proxy::choose(
            &Config::new(server.parse().unwrap()),
            &Overrides::default(),
            &environment,
        )?;
        Ok(proxy.map(|proxy| proxy.redacted_url()))
    }

    #[rstest]
    #[case::none("https://a.example", &[], None)]
    #[case::https("https://a.example", &[("HTTPS_PROXY", "http://p:1")], Some("http://p:1"))]
    #[case::lower("https://a.example", &[("https_proxy", "https://p")], Some("https://p"))]
    #[case::upper_first("https://a.example",
        &[("https_proxy", "http://q"), ("HTTPS_PROXY", "http://p")], Some("http://p"))]
    #[case::empty_is_none("https://a.example",
        &[("HTTPS_PROXY", ""), ("https_proxy", "http://p")], Some("http://p"))]
    #[case::of_the_other_scheme("https://a.example", &[("HTTP_PROXY", "http://p")], None)]
    #[case::plain("http://a.example", &[("HTTP_PROXY", "http://p")], Some("http://p"))]
    #[case::not_gos("https://a.example", &[("ALL_PROXY", "http://p")], None)]
    #[case::no_scheme("https://a.example", &[("HTTPS_PROXY", "p:3128")], Some("http://p:3128"))]
    #[case::socks("https://a.example",
        &[("HTTPS_PROXY", "socks5://u:x@p")], Some("socks5://p:1080"))]
    #[case::socks_names("https://a.example",
        &[("HTTPS_PROXY", "socks5h://p:9")], Some("socks5h://p:9"))]
    #[case::loopback("https://127.0.0.1:6443", &[("HTTPS_PROXY", "http://p")], None)]
    #[case::loopback_6("https://[::1]:6443", &[("HTTPS_PROXY", "http://p")], None)]
    #[case::localhost("https://localhost", &[("HTTPS_PROXY", "http://p")], None)]
    fn the_environments_proxy_is_chosen_as_go_does(
        #[case] server: &str,
        #[case] variables: &[(&str, &str)],
        #[case] expected: Option<&str>,
    ) {
        assert_eq!(chosen(server, variables).unwrap().as_deref(), expected);
    }

    #[rstest]
    #[case("*", true)]
    #[case("a.example", true)]
    #[case("example", true)]
    #[case(".example", true)]
    #[case("*.example", true)]
    #[case("other, a.example", true)]
    #[case("a.example:6443", true)]
    #[case("a.example:443", false)]
    #[case("b.example", false)]
    #[case(".a.example", false)]
    #[case("ample", false)]
    #[case("", false)]
    fn exceptions_are_read_as_go_does(#[case] list: &str, #[case] expected: bool) {
        let variables = [("HTTPS_PROXY", "http://p"), ("NO_PROXY", list)];
        let proxy = chosen("https://a.example:6443", &variables).unwrap();
        assert_eq!(proxy.is_none(), expected);
    }

    #[rstest]
    #[case("10.1.2.3", "10.0.0.0/8", true)]
    #[case("10.1.2.3", "10.1.2.3:6443", true)]
    #[case("10.1.2.3", "*", true)]
    #[case("10.1.2.3", "10.1.2.4", false)]
    #[case("[fd00::1]", "fd00::1", true)]
    #[case("[fd00::1]", "fd00::/8", true)]
    #[case("[fd00::1]", "[fd00::1]:6443", true)]
    #[case("[fd00::1]", "[fd00::1]:443", false)]
    fn exceptions_may_be_addresses(#[case] host: &str, #[case] list: &str, #[case] expected: bool) {
        let variables = [("HTTPS_PROXY", "http://p"), ("no_proxy", list)];
        let proxy = chosen(&format!("https://{host}:6443"), &variables).unwrap();
        assert_eq!(proxy.is_none(), expected);
    }

    #[rstest]
    fn a_proxy_that_cannot_be_used_is_an_error_without_its_password(
        #[values("ftp://u:hidden@p", "socks4://u:hidden@p", "http://u:hidden@", "::hidden@::")]
        text: &str,
    ) {
        let error = chosen("https://a.example", &[("HTTPS_PROXY", text)]).unwrap_err();
        assert!(error.hint.starts_with("it is set in HTTPS_PROXY"), "{error:?}");
        assert!(!error.reason.contains("hidden"), "{error:?}");
    }
}
