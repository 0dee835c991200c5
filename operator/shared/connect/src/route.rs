//! Opens connections to the API server, either directly or through a proxy.
//!
//! An `http` or `https` proxy is asked for a tunnel with CONNECT, and a `socks5` proxy with the
//! SOCKS handshake.

use std::{
    future::{self, Future},
    io,
    pin::Pin,
    task::{Context, Poll},
};

use http::Uri;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::{
    client::legacy::connect::{
        HttpConnector,
        proxy::{SocksV5, Tunnel},
    },
    rt::TokioIo,
};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt as _, service_fn};

use crate::{
    Proxy,
    uri::{default_port, with_port},
};

/// A connection to the API server or its proxy.
pub(crate) type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;

/// The connector below the API server's TLS.
#[derive(Clone)]
pub(crate) struct Route {
    tcp: HttpConnector,
    proxy: Option<ProxyConnector>,
}

impl Route {
    pub(crate) fn new(tcp: HttpConnector, proxy: Option<Proxy>, tls: &ClientConfig) -> Self {
        let proxy = proxy.map(|proxy| ProxyConnector::new(proxy, &tcp, tls));
        Self { tcp, proxy }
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
        match self.proxy.clone() {
            None => Box::pin(async move { Ok(tcp.oneshot(server).await?.into()) }),
            Some(proxy) => Box::pin(proxy.connect(tcp, server)),
        }
    }
}

#[derive(Clone)]
struct ProxyConnector {
    proxy: Proxy,
    /// Reaches the proxy if it speaks HTTP or HTTPS.
    https: HttpsConnector<HttpConnector>,
}

impl ProxyConnector {
    /// Like kubectl, verifies an `https` proxy with the API server's TLS settings.
    fn new(proxy: Proxy, tcp: &HttpConnector, tls: &ClientConfig) -> Self {
        let mut tls = tls.clone();
        // The application protocol is negotiated inside the tunnel.
        tls.alpn_protocols = Vec::new();

        let https = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .wrap_connector(tcp.clone());
        Self { proxy, https }
    }

    async fn connect(self, tcp: HttpConnector, server: Uri) -> Result<Stream, BoxError> {
        let Self { proxy, https } = self;
        let stream: Stream = if proxy.is_socks() {
            let connection = tcp.oneshot(proxy.uri.clone()).await;
            connection.map_err(|error| proxy.connect_error(&error))?.into()
        } else {
            let connection = https.oneshot(proxy.uri.clone()).await;
            connection.map_err(|error| proxy.connect_error(error.as_ref()))?
        };

        handshake(proxy, stream, server).await
    }
}

/// Asks the proxy at the other end of `stream` for a connection to the server.
async fn handshake(proxy: Proxy, stream: Stream, server: Uri) -> Result<Stream, BoxError> {
    let server = with_port(&server, default_port(&server)).unwrap_or(server);

    // Both handshakes expect to open the connection themselves, so hand them the open one.
    let mut stream = Some(stream);
    let open_connection = service_fn(move |_: Uri| {
        let stream =
            stream.take().ok_or_else(|| io::Error::other("the connection has already been used"));
        future::ready(stream)
    });

    if proxy.is_socks() {
        let mut socks = SocksV5::new(proxy.uri.clone(), open_connection);
        if let Some((user, password)) = proxy.login.raw_auth() {
            socks = socks.with_auth(user.to_owned(), password.to_owned());
        }
        let result = socks.call(server.clone()).await;
        result.map_err(|error| proxy.handshake_error(&server, &error))
    } else {
        let mut tunnel = Tunnel::new(proxy.uri.clone(), open_connection);
        if let Some(header) = proxy.login.basic_auth() {
            tunnel = tunnel.with_auth(header.clone());
        }
        let result = tunnel.call(server.clone()).await;
        result.map_err(|error| proxy.handshake_error(&server, &error))
    }
}
