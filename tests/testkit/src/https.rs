//! A small HTTP server on loopback.

use std::{future::ready, io, sync::Arc};

use bytes::Bytes;
use http::{Request, Response, header::CONTENT_TYPE, request::Parts};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use serde_json::Value;
use tokio_rustls::TlsAcceptor;

use crate::{
    TestbedError,
    cluster::pki::{Authority, Identified},
    server::{self, Server},
};

/// A running server. Dropping it stops it.
#[derive(Debug)]
pub struct JsonServer {
    pub port: u16,
    _server: Server,
}

impl JsonServer {
    /// `handler` gets the head and the body of each request; `None` is a 404.
    pub fn start(
        authority: &Authority,
        name: &str,
        handler: impl Fn(&Parts, &Value) -> Option<Value> + Send + Sync + 'static,
    ) -> Result<Self, TestbedError> {
        Self::answering(Some(&authority.server(name, &[])?), name, move |head, body| {
            let answer = handler(head, &serde_json::from_slice(body).unwrap_or_default());
            Response::builder()
                .status(if answer.is_some() { 200 } else { 404 })
                .header(CONTENT_TYPE, "application/json")
                .body(answer.as_ref().map(Value::to_string).unwrap_or_default())
        })
    }

    /// Starts a server whose handler builds the whole response. It uses TLS if it is given a
    /// certificate.
    pub fn answering(
        serving: Option<&Identified>,
        name: &str,
        handler: impl Fn(&Parts, &[u8]) -> http::Result<Response<String>> + Send + Sync + 'static,
    ) -> Result<Self, TestbedError> {
        let failed = |source| TestbedError::Start {
            name: name.to_owned(),
            program: "a thread".into(),
            source,
        };
        let tls = serving.map(|serving| acceptor(&serving.certificate, &serving.key));
        let tls = tls.transpose().map_err(failed)?;
        let handler = Arc::new(handler);

        let server = Server::on_thread(name, move |stream| {
            let tls = tls.clone();
            let handler = handler.clone();
            let answer = move |request: Request<Bytes>| {
                let (head, body) = request.into_parts();
                ready(handler(&head, &body).map_err(Into::into))
            };
            async move {
                let Some(tls) = tls else { return server::http(stream, answer).await };
                // A client may abort the handshake.
                if let Ok(stream) = tls.accept(stream).await {
                    server::http(stream, answer).await;
                }
            }
        })
        .map_err(failed)?;
        Ok(Self { port: server.address.port(), _server: server })
    }
}

pub(crate) fn acceptor(certificate: &str, key: &str) -> io::Result<TlsAcceptor> {
    let certificate =
        CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(io::Error::other)?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(io::Error::other)?;
    let config = rustls::ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .map_err(io::Error::other)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}
