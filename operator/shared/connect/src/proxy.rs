//! Chooses a proxy from the kubeconfig or the environment as kubectl does, and connects through it:
//! with CONNECT for `http` and `https` proxies, or with the SOCKS5 handshake.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
};

use http::Uri;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::{
    client::{
        legacy::connect::{
            HttpConnector,
            proxy::{SocksV5, Tunnel},
        },
        proxy::matcher::{Intercept, Matcher},
    },
    rt::TokioIo,
};
use kube::Config;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt as _, service_fn};

use crate::{Environment, Overrides, error_chain, nonempty, redact};

const SOCKS_PORT: u16 = 1080;

/// A connection to the API server or its proxy.
pub(crate) type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;

/// A proxy, and the setting that configured it.
#[derive(Clone)]
pub struct Proxy {
    uri: Uri,
    /// Holds the user and password from the proxy's URL.
    login: Intercept,
    /// The flag, variable or field that named the proxy, for messages.
    origin: String,
}

/// A proxy is misconfigured or cannot be used.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{why}")]
pub struct ProxyError {
    pub why: String,
    /// What the user can do about it.
    pub hint: String,
}

impl ProxyError {
    /// Finds a proxy error among an error and its causes.
    pub fn within<'e>(error: &'e (dyn std::error::Error + 'static)) -> Option<&'e Self> {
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
    pub fn of(
        config: &Config,
        overrides: &Overrides,
        environment: &Environment,
    ) -> Result<Option<Self>, ProxyError> {
        let server = &config.cluster_url;
        if let Some(proxy) = &config.proxy_url {
            let is_from_flag = nonempty(overrides.proxy_url.as_ref()).is_some();
            let origin = if is_from_flag { "--proxy-url" } else { "proxy-url of the kubeconfig" };
            return Self::parse(&proxy.to_string(), origin, server).map(Some);
        }

        let variables = match server.scheme_str() {
            Some("http") => ["HTTP_PROXY", "http_proxy"],
            _ => ["HTTPS_PROXY", "https_proxy"],
        };
        let Some((variable, url)) = first_set(environment, variables) else { return Ok(None) };

        let (_, exceptions) = first_set(environment, ["NO_PROXY", "no_proxy"]).unwrap_or_default();
        if is_loopback(server) || matches_no_proxy(server, exceptions) {
            return Ok(None);
        }
        Self::parse(url, variable, server).map(Some)
    }

    fn parse(url: &str, origin: &str, server: &Uri) -> Result<Self, ProxyError> {
        let invalid = |why: &str| ProxyError {
            why: format!("the proxy {} {why}", redact::without_user(url)),
            hint: format!("it stands in {origin}; write http://, https:// or socks5://HOST:PORT"),
        };

        // hyper parses a proxy's URL only as part of a matcher, so this one matches every server.
        let matcher = Matcher::builder().all(url.trim()).build();
        let intercept = matcher
            .intercept(server)
            .filter(|intercept| intercept.uri().host().is_some_and(|host| !host.is_empty()))
            .ok_or_else(|| invalid("is no proxy's URL"))?;

        let uri = match intercept.uri().scheme_str() {
            Some("http" | "https") => intercept.uri().clone(),
            Some("socks5" | "socks5h") => with_port(intercept.uri(), SOCKS_PORT)
                .ok_or_else(|| invalid("is no proxy's URL"))?,
            _ => return Err(invalid("is of a kind that kubectl does not use either")),
        };
        Ok(Self { uri, login: intercept, origin: origin.to_owned() })
    }

    /// Returns the URL without user and password.
    pub fn shown(&self) -> String {
        redact::url(&self.uri)
    }

    fn error(&self, why: &str) -> BoxError {
        let is_from_environment = self.origin.to_ascii_lowercase().ends_with("_proxy");
        let advice = if is_from_environment {
            "; name the API server in NO_PROXY if it can be reached without"
        } else {
            ""
        };

        let hint = format!("the proxy stands in {}{advice}", self.origin);
        Box::new(ProxyError { why: format!("the proxy {} {why}", self.shown()), hint })
    }

    fn connect_error(&self, error: &dyn std::error::Error) -> BoxError {
        self.error(&format!("cannot be connected to: {}", error_chain(error)))
    }

    /// Describes a failed handshake with the proxy, without blaming the API server. hyper does not
    /// export the types of these errors, so only their messages tell them apart.
    fn handshake_error(&self, server: &Uri, error: &dyn std::error::Error) -> BoxError {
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

        let (_, cause) = message.rsplit_once(" error: ").unwrap_or(("", &message));
        let why = if cause == "unsuccessful" {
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
        self.error(&format!("opened no way to {target}: {why}"))
    }
}

/// Returns the name and value of the first of these variables that is not empty.
fn first_set<'e>(
    environment: &'e Environment,
    names: [&'static str; 2],
) -> Option<(&'static str, &'e str)> {
    names.into_iter().find_map(|name| Some((name, nonempty(environment.get(name))?)))
}

/// Opens connections to the API server, through the proxy if there is one.
#[derive(Clone)]
pub(crate) struct Route {
    tcp: HttpConnector,
    /// The proxy, and the connector for reaching it if it speaks HTTP or HTTPS.
    through: Option<(Proxy, HttpsConnector<HttpConnector>)>,
}

impl Route {
    /// Like kubectl, verifies an `https` proxy with the API server's TLS settings.
    pub(crate) fn new(tcp: HttpConnector, proxy: Option<Proxy>, tls: &ClientConfig) -> Self {
        let through = proxy.map(|proxy| {
            let mut tls = tls.clone();
            // The application protocol is negotiated inside the tunnel.
            tls.alpn_protocols = Vec::new();
            let proxy_connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
            (proxy, proxy_connector.enable_http1().wrap_connector(tcp.clone()))
        });
        Self { tcp, through }
    }
}

impl Service<Uri> for Route {
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Stream, BoxError>> + Send>>;
    type Response = Stream;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, server: Uri) -> Self::Future {
        let tcp = self.tcp.clone();
        match self.through.clone() {
            None => Box::pin(async move { Ok(tcp.oneshot(server).await?.into()) }),
            Some((proxy, proxy_connector)) => {
                Box::pin(connect_through(proxy, tcp, proxy_connector, server))
            }
        }
    }
}

async fn connect_through(
    proxy: Proxy,
    tcp: HttpConnector,
    proxy_connector: HttpsConnector<HttpConnector>,
    server: Uri,
) -> Result<Stream, BoxError> {
    let is_socks = proxy.uri.scheme_str().is_some_and(|scheme| scheme.starts_with("socks"));
    let stream: Stream = if is_socks {
        let connection = tcp.oneshot(proxy.uri.clone()).await;
        connection.map_err(|error| proxy.connect_error(&error))?.into()
    } else {
        let connection = proxy_connector.oneshot(proxy.uri.clone()).await;
        connection.map_err(|error| proxy.connect_error(error.as_ref()))?
    };

    // Both handshakes expect to open the connection themselves, so hand them the open one.
    let mut stream = Some(stream);
    let open_connection = service_fn(move |_: Uri| {
        let stream =
            stream.take().ok_or_else(|| std::io::Error::other("the connection is used up"));
        std::future::ready(stream)
    });

    let server = with_port(&server, default_port(&server)).unwrap_or(server);
    if is_socks {
        let mut handshake = SocksV5::new(proxy.uri.clone(), open_connection);
        if let Some((user, password)) = proxy.login.raw_auth() {
            handshake = handshake.with_auth(user.to_owned(), password.to_owned());
        }
        let result = handshake.call(server.clone()).await;
        return result.map_err(|error| proxy.handshake_error(&server, &error));
    }

    let mut tunnel = Tunnel::new(proxy.uri.clone(), open_connection);
    if let Some(header) = proxy.login.basic_auth() {
        tunnel = tunnel.with_auth(header.clone());
    }
    let result = tunnel.call(server.clone()).await;
    result.map_err(|error| proxy.handshake_error(&server, &error))
}

fn default_port(server: &Uri) -> u16 {
    if server.scheme_str() == Some("http") { 80 } else { 443 }
}

/// Adds the default port if the URL has none.
fn with_port(uri: &Uri, default: u16) -> Option<Uri> {
    if uri.port().is_some() {
        return Some(uri.clone());
    }
    let scheme = uri.scheme_str()?;
    format!("{scheme}://{}:{default}/", uri.host()?).parse().ok()
}

/// Go never uses the environment's proxy for loopback hosts.
fn is_loopback(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost"
        || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Whether a `NO_PROXY` list matches a server by Go's rules, which include `HOST:PORT` and
/// `*.DOMAIN`.
pub fn matches_no_proxy(server: &Uri, list: &str) -> bool {
    let list = list.to_ascii_lowercase();
    let host = server.host().unwrap_or_default().to_ascii_lowercase();
    let port = server.port_u16().unwrap_or(default_port(server)).to_string();

    // In Go, a leading dot matches only subdomains, and `*` also matches IP addresses.
    let entries: Vec<_> = list
        .split(',')
        .filter_map(|entry| host_of_entry(entry.trim(), &port))
        .filter(|entry| entry.strip_prefix('.') != Some(&host))
        .collect();
    if entries.contains(&"*") {
        return true;
    }

    // hyper's matcher handles domains and address ranges. The proxy is only a placeholder.
    let matcher = Matcher::builder().all("http://unset.invalid").no(entries.join(",")).build();
    format!("https://{host}").parse().is_ok_and(|server| matcher.intercept(&server).is_none())
}

/// Rewrites an entry of `NO_PROXY` for hyper, which knows neither ports nor `*.DOMAIN`. Returns
/// `None` if the entry is for another port.
fn host_of_entry<'e>(entry: &'e str, server_port: &str) -> Option<&'e str> {
    let entry = if entry.starts_with("*.") { entry.trim_start_matches('*') } else { entry };

    let host = match entry.rsplit_once(':') {
        // An IPv6 address has colons of its own, and stands in brackets if a port follows.
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
            if port != server_port {
                return None;
            }
            host
        }
        _ => entry,
    };
    Some(host.trim_matches(['[', ']']))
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
        let proxy =
            Proxy::of(&Config::new(server.parse().unwrap()), &Overrides::default(), &environment)?;
        Ok(proxy.map(|proxy| proxy.shown()))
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
        assert!(error.hint.starts_with("it stands in HTTPS_PROXY"), "{error:?}");
        assert!(!error.why.contains("hidden"), "{error:?}");
    }
}
