//! TLS, proxy and other settings that all outbound HTTP clients share.

use std::{error::Error, fmt, sync::Arc, time::Duration};

use belay_connect::{CertificateVerifier, Environment, matches_no_proxy};
use reqwest::{ClientBuilder, StatusCode, Url};
use rustls::{ClientConfig, crypto::aws_lc_rs, pki_types::CertificateDer};
use rustls_platform_verifier::Verifier;

use super::proxy_check::ProxyCheck;
pub use super::proxy_check::{RefusedPassword, is_proxy_refusal};

/// The `User-Agent` that is sent to GitHub and to registries.
pub const USER_AGENT: &str = concat!("belay/", env!("CARGO_PKG_VERSION"));
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why an HTTP client could not be built.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    #[error(transparent)]
    Http(#[from] reqwest::Error),
}

/// The user name and password for a proxy.
#[derive(Clone, Copy)]
pub struct ProxyLogin<'a> {
    user: &'a str,
    password: &'a str,
}

impl<'a> ProxyLogin<'a> {
    /// Parses `USER:PASSWORD`. Returns `None` if there is no colon.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (user, password) = text.split_once(':')?;
        Some(Self { user, password })
    }
}

/// Returns the URL of the proxy for a destination, or `None` if that is reached directly.
type Route = Arc<dyn Fn(&Url) -> Option<Url> + Send + Sync>;

/// An HTTP or SOCKS proxy.
#[derive(Clone)]
pub struct Proxy {
    /// Its host name. There are two if plain HTTP has a proxy of its own.
    pub hosts: Vec<String>,
    route: Route,
    inner: reqwest::Proxy,
    /// Whether it has a login apart from one in its URL.
    has_login: bool,
    /// All clones share it, so that a refusal stops every client.
    check: Arc<ProxyCheck>,
}

impl Proxy {
    /// Describes the proxy at `url`. `direct` lists the hosts that bypass it, in the syntax of Go's
    /// `NO_PROXY`.
    pub fn new(url: &Url, direct: &[String], login: Option<ProxyLogin<'_>>) -> Self {
        let proxy = url.clone();
        let direct = direct.join(",");
        let hosts = vec![url.host_str().unwrap_or_default().to_owned()];
        // The operator tries a second host, in case the proxy denies only the first.
        let tries = 2;
        let mut this = Self::from_route(hosts, tries, move |destination| {
            if is_direct(destination, &direct) { None } else { Some(proxy.clone()) }
        });
        if let Some(ProxyLogin { user, password }) = login {
            this.inner = this.inner.basic_auth(user, password);
            this.has_login = true;
        }
        this
    }

    fn from_route(
        hosts: Vec<String>,
        tries: usize,
        route: impl Fn(&Url) -> Option<Url> + Clone + Send + Sync + 'static,
    ) -> Self {
        Self {
            hosts,
            route: Arc::new(route.clone()),
            inner: reqwest::Proxy::custom(route),
            has_login: false,
            check: Arc::new(ProxyCheck::new(tries)),
        }
    }

    /// Returns the same proxy for a client that only its own host's refusal may stop. Its refusals
    /// do not stop the other clients either.
    #[must_use]
    pub fn with_own_refusals(&self) -> Self {
        Self { check: Arc::new(ProxyCheck::new(usize::MAX)), ..self.clone() }
    }

    /// Runs `request`, which is for `destination`, unless it would send a refused password.
    pub async fn send<T, E: Error + From<RefusedPassword> + 'static>(
        &self,
        destination: &Url,
        request: impl Future<Output = Result<T, E>>,
        status_of: fn(&T) -> StatusCode,
    ) -> Result<T, E> {
        let proxy = (self.route)(destination);
        let sends_password =
            proxy.is_some_and(|proxy| self.has_login || proxy.password().is_some());
        let host = destination.host_str().unwrap_or_default();
        if sends_password { self.check.send(host, request, status_of).await } else { request.await }
    }

    /// Reads a person's proxy from `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. As in Go, this
    /// machine is always reached directly. A login is a part of the URL.
    ///
    /// # Errors
    /// A variable is not a URL.
    pub fn from_environment(environment: &Environment) -> Result<Option<Self>, InvalidProxy> {
        let variable = |name: &str| {
            let spellings = [name.to_owned(), name.to_lowercase()];
            spellings.iter().filter_map(|name| environment.get(name)).find(|text| !text.is_empty())
        };
        let read_url = |name: &'static str| {
            let Some(address) = variable(name) else { return Ok(None) };
            let (scheme, rest) = address.split_once("://").unwrap_or(("http", address));
            // Go lets a SOCKS proxy resolve names, which reqwest does only for `socks5h`.
            let scheme = if scheme.eq_ignore_ascii_case("socks5") { "socks5h" } else { scheme };
            let url = format!("{scheme}://{rest}").parse::<Url>();
            url.map(Some).map_err(|error| InvalidProxy { name, why: error.to_string() })
        };

        let for_https = read_url("HTTPS_PROXY")?;
        let for_http = read_url("HTTP_PROXY")?.or(for_https.clone());
        let urls = for_https.iter().chain(&for_http);
        let mut hosts: Vec<_> = urls.filter_map(Url::host_str).map(str::to_owned).collect();
        hosts.dedup();
        if hosts.is_empty() {
            return Ok(None);
        }

        let listed = variable("NO_PROXY").map_or("", String::as_str);
        let direct = format!("{listed},localhost,127.0.0.0/8,::1");
        // A person can correct the password at once, and must not be locked out.
        let tries = 1;
        Ok(Some(Self::from_route(hosts, tries, move |destination| {
            let proxy = if destination.scheme() == "http" { &for_http } else { &for_https };
            if is_direct(destination, &direct) { None } else { proxy.clone() }
        })))
    }
}

fn is_direct(destination: &Url, no_proxy: &str) -> bool {
    destination.as_str().parse().is_ok_and(|uri| matches_no_proxy(&uri, no_proxy))
}

/// It does not quote the variable, which may hold a password.
#[derive(Debug, thiserror::Error)]
#[error("read {name}: {why}")]
pub struct InvalidProxy {
    name: &'static str,
    why: String,
}

/// Shows only the host, because the proxy's login must never reach a log.
impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.hosts.join(" and "))
    }
}

/// Prepares a client that neither follows redirects nor retries. It trusts `ca` in addition to the
/// system's roots. Without `proxy`, the variables `HTTPS_PROXY` and `NO_PROXY` apply.
///
/// # Errors
/// The certificates cannot be used.
pub fn builder(
    ca: &[CertificateDer<'static>],
    proxy: Option<&Proxy>,
) -> Result<ClientBuilder, rustls::Error> {
    Ok(builder_with_tls(tls_config(ca)?, proxy))
}

/// Like [`builder`], for clients that share their TLS setup, because the system's roots take long
/// to load.
pub(crate) fn builder_with_tls(tls: ClientConfig, proxy: Option<&Proxy>) -> ClientBuilder {
    let builder = reqwest::Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .referer(false)
        .connect_timeout(CONNECT_TIMEOUT)
        .tls_backend_preconfigured(tls);
    match proxy {
        Some(proxy) => builder.proxy(proxy.inner.clone()),
        None => builder,
    }
}

/// Builds reqwest's default TLS setup, except that a server may also present a certificate from
/// `ca` as its own.
pub(crate) fn tls_config(ca: &[CertificateDer<'static>]) -> Result<ClientConfig, rustls::Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let chain_verifier = Verifier::new_with_extra_roots(ca.to_vec(), provider.clone())?;
    let verifier = CertificateVerifier::beside_system(ca.to_vec(), Arc::new(chain_verifier));

    // rustls calls every custom verifier dangerous. This one still checks every certificate.
    let mut tls = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    tls.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
    Ok(tls)
}
