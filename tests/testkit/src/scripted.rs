//! An HTTP server that answers with a closure and records the requests.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
};

use http::{HeaderMap, Request, Response, header::AUTHORIZATION};
use http_body::Body;
use tokio_rustls::TlsAcceptor;
use tower::BoxError;

use crate::server::{self, Server};

type Answer<B> = dyn Fn(&Seen) -> http::Result<Response<B>> + Send + Sync;

/// A request that the server got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    pub method: String,
    pub path: String,
    pub query: String,
    /// The header `Authorization`; empty if there was none.
    pub auth: String,
    pub headers: HeaderMap,
}

impl Seen {
    fn of<B>(request: &Request<B>) -> Self {
        let auth = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        Self {
            method: request.method().to_string(),
            path: request.uri().path().to_owned(),
            query: request.uri().query().unwrap_or_default().to_owned(),
            auth: auth.unwrap_or_default().to_owned(),
            headers: request.headers().clone(),
        }
    }

    /// Method, path and credential in one line.
    pub fn line(&self) -> String {
        format!("{} {} {}", self.method, self.path, self.auth).trim_end().to_owned()
    }
}

/// Dropping it stops the server.
#[derive(Debug)]
pub struct Scripted {
    pub address: SocketAddr,
    log: Arc<Mutex<Vec<Seen>>>,
    _server: Server,
}

impl Scripted {
    /// Serves on loopback, over TLS if there is an acceptor.
    pub async fn start<B>(
        tls: Option<TlsAcceptor>,
        answer: impl Fn(&Seen) -> http::Result<Response<B>> + Send + Sync + 'static,
    ) -> io::Result<Self>
    where
        B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
    {
        Self::serve(tls, Arc::new(answer)).await
    }

    /// Takes a trait object, so that the HTTP server is not compiled again for each test's closure.
    async fn serve<B>(tls: Option<TlsAcceptor>, answer: Arc<Answer<B>>) -> io::Result<Self>
    where
        B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
    {
        let log = Arc::<Mutex<Vec<Seen>>>::default();
        let shared = log.clone();
        let respond = move |request| {
            let seen = Seen::of(&request);
            shared.lock().unwrap_or_else(PoisonError::into_inner).push(seen.clone());
            std::future::ready(answer(&seen).map_err(BoxError::from))
        };

        let server = Server::start(move |stream| {
            let tls = tls.clone();
            let respond = respond.clone();
            async move {
                let Some(tls) = tls else { return server::http(stream, respond).await };
                // A client that does not trust the certificate aborts the handshake.
                if let Ok(stream) = tls.accept(stream).await {
                    server::http(stream, respond).await;
                }
            }
        })
        .await?;
        Ok(Self { address: server.address, log, _server: server })
    }

    /// The requests so far.
    pub fn seen(&self) -> Vec<Seen> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
