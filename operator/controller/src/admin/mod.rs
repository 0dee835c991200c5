//! Three small HTTP servers: health and metrics, debug pages, and the webhook.
//!
//! Each limits the size of a request, the duration of a connection and the number of connections.
//! At that limit, the oldest connection is closed.

mod access;
mod debug;
mod health;
mod inspect;
mod response;
mod server;
mod webhook;

use std::{future::Future, path::PathBuf, sync::Arc};

use tokio::net::TcpListener;

pub use self::{
    access::Access,
    inspect::{Hung, Inspect, NotReady},
    server::ConnectionLimits,
    webhook::Hint,
};
use crate::metrics::Metrics;

/// Serves `/healthz`, `/readyz` and `/metrics` until `stop` completes, then closes all connections.
pub async fn serve_health(
    listener: TcpListener,
    inspect: Arc<dyn Inspect>,
    metrics: Arc<Metrics>,
    limits: ConnectionLimits,
    stop: impl Future<Output = ()>,
) {
    let pages = health::HealthPages { inspect, metrics };
    server::serve(listener, pages, limits, stop).await;
}

/// Serves `/debug/targets/NAMESPACE/NAME` to the clients that `access` allows until `stop`
/// completes, then closes all connections.
pub async fn serve_admin(
    listener: TcpListener,
    inspect: Arc<dyn Inspect>,
    access: Access,
    limits: ConnectionLimits,
    stop: impl Future<Output = ()>,
) {
    server::serve(listener, debug::DebugPages { inspect, access }, limits, stop).await;
}

/// Receives webhooks until `stop` completes. Calls `on_hint` for each signed release event of
/// GitHub, and for each request to `/registry/SECRET` that may report a push.
pub async fn serve_webhook(
    listener: TcpListener,
    secret_file: PathBuf,
    on_hint: impl Fn(Hint) + Send + Sync + 'static,
    stop: impl Future<Output = ()>,
) {
    // Each connection may hold a body of 1 MiB.
    let limits = ConnectionLimits { max_connections: 16, ..ConnectionLimits::default() };
    server::serve(listener, webhook::WebhookReceiver { secret_file, on_hint }, limits, stop).await;
}
