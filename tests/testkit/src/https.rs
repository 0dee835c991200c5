//! A small HTTP server on loopback.

use std::{
    io,
    net::{Ipv4Addr, TcpListener},
    sync::Arc,
    thread::JoinHandle,
};

use http::{Request, Response, header::CONTENT_TYPE, request::Parts};
use http_body_util::BodyExt as _;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use serde_json::Value;
use tokio::sync::oneshot;
use tokio_rustls::TlsAcceptor;

use crate::{
    TestbedError,
    cluster::pki::{Authority, Identified},
    wait,
};

type Handler = Arc<dyn Fn(&Parts, &[u8]) -> http::Result<Response<String>> + Send + Sync>;

/// A running server. Dropping it stops it.
#[derive(Debug)]
pub struct JsonServer {
    pub port: u16,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl JsonServer {
    /// `handler` gets the head and the body of each request; `None` is a 404.
    pub fn start(
        authority: &Authority,
        name: &str,
        handler: impl Fn(&Parts, &Value) -> Option<Value> + Send + Sync + 'static,
    ) -> Result<Self, TestbedError> {
        Self::answering(Some(&authority.server(name, &[])?), name, move |head, body| {
            let found = handler(head, &serde_json::from_slice(body).unwrap_or_default());
            Response::builder()
                .status(if found.is_some() { 200 } else { 404 })
                .header(CONTENT_TYPE, "application/json")
                .body(found.as_ref().map(Value::to_string).unwrap_or_default())
        })
    }

    /// Starts a server whose handler builds the whole response. It uses TLS if it is given a
    /// certificate.
    pub fn answering(
        serving: Option<&Identified>,
        name: &str,
        handler: impl Fn(&Parts, &[u8]) -> http::Result<Response<String>> + Send + Sync + 'static,
    ) -> Result<Self, TestbedError> {
        serving
            .map(|serving| acceptor(&serving.certificate, &serving.key))
            .transpose()
            .and_then(|acceptor| Self::spawn(name, acceptor, Arc::new(handler)))
            .map_err(|source| TestbedError::Start {
                name: name.to_owned(),
                program: "a thread".into(),
                source,
            })
    }

    fn spawn(name: &str, acceptor: Option<TlsAcceptor>, handler: Handler) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        // It needs its own thread and runtime, because each test has a different runtime.
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    () = accept(listener, acceptor, handler) => {}
                    _ = stopped => {}
                }
            });
        })?;
        Ok(Self { port, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for JsonServer {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, it has already printed that.
            let _ = thread.join();
        }
    }
}

fn acceptor(certificate: &str, key: &str) -> io::Result<TlsAcceptor> {
    let certificate =
        CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(io::Error::other)?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(io::Error::other)?;
    let config = rustls::ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .map_err(io::Error::other)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

async fn accept(listener: TcpListener, acceptor: Option<TlsAcceptor>, handler: Handler) {
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else { return };
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Perhaps out of file descriptors. Wait for some connections to close.
            wait::pause().await;
            continue;
        };
        // Avoid Nagle's delay on small responses.
        let _ = stream.set_nodelay(true);
        let (acceptor, handler) = (acceptor.clone(), Arc::clone(&handler));
        tokio::spawn(async move {
            // Ignore clients that abort the handshake or disconnect.
            let service = service_fn(move |request| answer(Arc::clone(&handler), request));
            let server = http1::Builder::new();
            let _ = if let Some(acceptor) = acceptor {
                let Ok(stream) = acceptor.accept(stream).await else { return };
                server.serve_connection(TokioIo::new(stream), service).await
            } else {
                server.serve_connection(TokioIo::new(stream), service).await
            };
        });
    }
}

async fn answer(
    handler: Handler,
    request: Request<Incoming>,
) -> Result<Response<String>, tower::BoxError> {
    let (head, body) = request.into_parts();
    Ok(handler(&head, &body.collect().await?.to_bytes())?)
}
