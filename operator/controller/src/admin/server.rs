//! The HTTP/1.1 server behind the operator's three ports: health and metrics, the debug pages, and
//! the webhook. It serves one request per connection, within limits.

use std::{
    collections::VecDeque, convert::Infallible, future::Future, pin::pin, sync::Arc, time::Duration,
};

use http::{Method, Request, StatusCode, header, request::Parts};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    task::{AbortHandle, JoinSet},
    time::timeout,
};

use super::response::{self, HttpResponse};

/// The size limit of a request's head, in bytes.
const MAX_HEAD_BYTES: usize = 16 << 10;
/// The maximum number of headers.
const MAX_HEADERS: usize = 64;
/// The delay after `accept` fails, for example for lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Limits on the resources that clients can hold.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionLimits {
    /// The timeout for reading a request's head.
    pub head_timeout: Duration,
    /// The timeout of a whole connection, including the response.
    pub connection_timeout: Duration,
    /// The maximum number of connections. A new one evicts the oldest, so that idle clients cannot
    /// lock out the kubelet's probes.
    pub max_connections: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            head_timeout: Duration::from_secs(5),
            connection_timeout: Duration::from_secs(30),
            max_connections: 64,
        }
    }
}

/// Produces the response to any request.
pub(super) trait Handler: Send + Sync + 'static {
    fn handle(&self, request: Request<Incoming>) -> impl Future<Output = HttpResponse> + Send;
}

/// A handler that serves only `GET` and `HEAD`, and reads no body.
pub(super) trait Pages: Send + Sync + 'static {
    fn get(&self, request: &Parts) -> impl Future<Output = HttpResponse> + Send;
}

/// Serves until `stop` completes.
pub(super) async fn serve<H: Handler>(
    listener: TcpListener,
    handler: H,
    limits: ConnectionLimits,
    stop: impl Future<Output = ()>,
) {
    let handler = Arc::new(handler);
    let mut stop = pin!(stop);
    let mut connections = JoinSet::new();
    let mut oldest_first = VecDeque::<AbortHandle>::new();

    loop {
        let accepted = tokio::select! {
            () = &mut stop => return,
            // Frees the task of a connection that has ended.
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::debug!(%error, "could not accept a connection");
                // Wait before the next attempt, but do not delay the shutdown.
                let has_stopped = timeout(ACCEPT_RETRY_DELAY, &mut stop).await.is_ok();
                if has_stopped {
                    return;
                }
                continue;
            }
        };

        oldest_first.retain(|connection| !connection.is_finished());
        while oldest_first.len() >= limits.max_connections.max(1) {
            if let Some(oldest) = oldest_first.pop_front() {
                oldest.abort();
            }
        }
        let connection = serve_connection(stream, Arc::clone(&handler), limits);
        oldest_first.push_back(connections.spawn(connection));
    }
}

async fn serve_connection<H: Handler>(
    stream: TcpStream,
    handler: Arc<H>,
    limits: ConnectionLimits,
) {
    // Turn off Nagle's algorithm, which would delay small responses. If that fails, the connection
    // still works.
    let _ = stream.set_nodelay(true);

    let service = service_fn(move |request: Request<Incoming>| {
        let handler = Arc::clone(&handler);
        async move { Ok::<_, Infallible>(handler.handle(request).await) }
    });

    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_timeout)
        .keep_alive(false)
        .max_buf_size(MAX_HEAD_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(stream), service);

    match timeout(limits.connection_timeout, served).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(%error, "could not serve a connection"),
        Err(_) => tracing::debug!("a connection took too long"),
    }
}

impl<P: Pages> Handler for P {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let (head, _) = request.into_parts();
        if head.method == Method::GET || head.method == Method::HEAD {
            return self.get(&head).await;
        }

        let refused = response::text(StatusCode::METHOD_NOT_ALLOWED, "only GET is served here");
        response::with_header(refused, header::ALLOW, "GET, HEAD")
    }
}
