//! Sends requests to an API server, with kube's credentials and TLS but a connector of our own.
//!
//! kube's connector does not set TCP_NODELAY, which costs 44 ms for each connection. It speaks only
//! HTTP/1.1, so each concurrent request needs a handshake. And it uses the environment's proxy for
//! every host.

use std::{sync::Arc, time::Duration};

use http::{HeaderValue, Request, header};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::{
    client::legacy::{Client as HyperClient, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};
use kube::{
    Config,
    client::{Body, ConfigExt as _},
};
use rustls::{ClientConfig, pki_types::ServerName};
use tower::{BoxError, ServiceBuilder, util::BoxCloneService};

use crate::{
    CertificateVerifier, Proxy, ProxyError, client_certificate, credentials, error_chain,
    is_unknown_authority,
    renewal::{self, Session},
    retry::Retries,
    route::Route,
};

/// How long a connection may be silent before a keep-alive checks whether it is dead.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
/// The time between TCP's keep-alives while they get no answer.
const KEEP_ALIVE_RETRY: Duration = Duration::from_secs(5);

/// How long an unused HTTP/1 connection is kept.
///
/// HTTP/1 has no pings, and a load balancer that has lost its server still answers TCP's
/// keep-alives. So a dead connection is only noticed when a request on it times out.
const MAX_IDLE: Duration = Duration::from_secs(10);

/// Sends requests whose URI is only a path. Does not follow redirects.
pub type Transport<B = Incoming> = BoxCloneService<Request<Body>, http::Response<B>, BoxError>;

pub struct TransportOptions<'a> {
    /// The User-Agent, which appears in audit logs.
    pub agent: &'a str,
    pub proxy: Option<Proxy>,
    /// How long to retry a GET after a 429, a 5xx or a connection reset.
    pub retry_for: Duration,
    /// Whether requests share one HTTP/2 connection. The API server allows 100 concurrent requests
    /// on it, including watches.
    pub uses_http2: bool,
}

/// Builds the transport without sending a request. This may run a credential plugin.
///
/// # Errors
///
/// Fails if the credentials or certificates are unusable.
pub fn build_transport(
    config: &Config,
    options: TransportOptions<'_>,
) -> Result<Transport, BoxError> {
    let TransportOptions { agent, proxy, retry_for, uses_http2 } = options;
    let config = config.clone();
    let agent = agent.to_owned();
    let connect = move || {
        let proxy = proxy.clone();
        log_in(config.clone(), TransportOptions { agent: &agent, proxy, retry_for, uses_http2 })
    };

    let session = connect()?;
    if session.login.is_none() {
        return Ok(session.transport);
    }
    Ok(renewal::keep_logged_in(session, connect, retry_for))
}

fn log_in(
    mut config: Config,
    options: TransportOptions<'_>,
) -> Result<Session<Incoming>, BoxError> {
    let TransportOptions { agent, proxy, retry_for, uses_http2 } = options;
    let login = credentials::prepare(&mut config.auth_info)?;
    let connector = build_connector(&config, proxy, uses_http2)?;

    let mut builder = HyperClient::builder(TokioExecutor::new());
    builder.timer(TokioTimer::new()).http2_keep_alive_interval(KEEP_ALIVE);
    if !uses_http2 {
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(MAX_IDLE);
    }
    let client: HyperClient<_, Body> = builder.build(connector);

    config.headers.push((header::USER_AGENT, HeaderValue::from_str(agent)?));
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .retry(Retries::within(retry_for))
        .map_err(explain_unknown_authority)
        .service(client);
    Ok(Session { transport: BoxCloneService::new(service), login })
}

/// Adds the next step to the error for a certificate that no trusted authority has signed.
fn explain_unknown_authority(error: hyper_util::client::legacy::Error) -> BoxError {
    if !is_unknown_authority(&error) || ProxyError::find_in(&error).is_some() {
        return error.into();
    }

    let text = error_chain(&error);
    format!(
        "{text}; an unknown authority has signed the server's certificate, so get a new \
         kubeconfig, or correct its certificate-authority"
    )
    .into()
}

/// Stacks the layers of a connection: TCP, the proxy, TLS and the timeouts.
fn build_connector(
    config: &Config,
    proxy: Option<Proxy>,
    uses_http2: bool,
) -> Result<TimeoutConnector<HttpsConnector<Route>>, BoxError> {
    let mut tls = client_certificate::tls_config(config)?;
    if let Some(verifier) = CertificateVerifier::from_config(config)? {
        // rustls calls every custom verifier dangerous. This one still checks every certificate.
        tls.dangerous().set_certificate_verifier(Arc::new(verifier));
    }

    let mut tcp = HttpConnector::new();
    // This connector also gets `https` and `socks5` URLs, which the layers above it handle.
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(config.connect_timeout);
    tcp.set_keepalive(Some(KEEP_ALIVE));
    tcp.set_keepalive_interval(Some(KEEP_ALIVE_RETRY));
    let route = Route::new(tcp, proxy, &tls);

    let mut connector =
        TimeoutConnector::new(build_https_connector(config, tls, route, uses_http2)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    // Otherwise a connection's idle time would count towards the next response's timeout.
    connector.set_reset_reader_on_write(true);
    Ok(connector)
}

fn build_https_connector(
    config: &Config,
    tls: ClientConfig,
    route: Route,
    uses_http2: bool,
) -> Result<HttpsConnector<Route>, BoxError> {
    let mut builder = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    if let Some(name) = &config.tls_server_name {
        let name = ServerName::try_from(name.clone())?;
        builder = builder.with_server_name_resolver(FixedServerNameResolver::new(name));
    }

    let builder = builder.enable_http1();
    Ok(if uses_http2 {
        builder.enable_http2().wrap_connector(route)
    } else {
        builder.wrap_connector(route)
    })
}
