//! kube's credentials and TLS over a stack of our own: kube's connector leaves small packets waiting
//! (no TCP_NODELAY, 44 ms for each connection), speaks HTTP/1.1 alone, hence one handshake for each
//! request under way, and takes the environment's proxy whatever the host is.

use std::time::Duration;

use http::{HeaderValue, Request, header};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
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
    credentials,
    proxy::{Proxy, Route},
    retry::Retries,
};

/// A watch over HTTP/2 that nobody answers any more is noticed after that.
const KEEP_ALIVE: Duration = Duration::from_secs(30);

/// Sends requests that have a path. It follows no redirect.
pub type Transport =
    BoxCloneService<Request<Body>, http::Response<hyper::body::Incoming>, BoxError>;

/// Prepares the connection; nothing is sent yet, but a credential plugin runs here. `agent` is what audit
/// logs show. A GET that meets 429, 5xx or a reset is repeated within `patience`.
///
/// # Errors
/// The credentials or certificates cannot be used.
pub fn transport(
    config: &Config,
    proxy: Option<Proxy>,
    agent: &str,
    patience: Duration,
) -> Result<Transport, BoxError> {
    let (login, tls) = credentials::load(config.clone())?;
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(config.connect_timeout);
    let route = Route::new(tcp, proxy, &tls);
    let hyper: HyperClient<_, Body> = HyperClient::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .http2_keep_alive_interval(KEEP_ALIVE)
        .build(https(config, tls, route)?);
    let mut config = config.clone();
    config.headers.push((header::USER_AGENT, HeaderValue::from_str(agent)?));
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(login)
        .layer(config.extra_headers_layer()?)
        .retry(Retries::within(patience))
        .map_err(BoxError::from)
        .service(hyper);
    Ok(BoxCloneService::new(service))
}

fn https(
    config: &Config,
    tls: ClientConfig,
    route: Route,
) -> Result<HttpsConnector<Route>, BoxError> {
    let mut builder = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    if let Some(name) = &config.tls_server_name {
        let name = ServerName::try_from(name.clone())?;
        builder = builder.with_server_name_resolver(FixedServerNameResolver::new(name));
    }
    Ok(builder.enable_all_versions().wrap_connector(route))
}
