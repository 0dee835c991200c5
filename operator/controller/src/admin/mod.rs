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

pub use self::{access::Access, inspect::Inspect, server::ConnectionLimits, webhook::Hint};
use crate::metrics::Metrics;

/// Serves `/healthz`, `/readyz` and `/metrics` until `stop` completes, then closes all connections.
pub async fn serve_health(
    listener: TcpListener,
    inspect: Arc<dyn Inspect>,
    metrics: Arc<Metrics>,
    bounds: ConnectionLimits,
    stop: impl Future<Output = ()>,
) {
    let pages = health::HealthPages { inspect, metrics };
    server::serve(listener, pages, bounds, stop).await;
}

/// Serves `/debug/targets/NAMESPACE/NAME` to the clients that `access` allows until `stop`
/// completes, then closes all connections.
pub async fn serve_admin(
    listener: TcpListener,
    inspect: Arc<dyn Inspect>,
    access: Access,
    bounds: ConnectionLimits,
    stop: impl Future<Output = ()>,
) {
    server::serve(listener, debug::DebugPages { inspect, access }, bounds, stop).await;
}

/// Receives webhooks until `stop` completes. Calls `hint` for each signed release event of GitHub,
/// and for each request to `/registry/SECRET` that may report a push.
pub async fn serve_webhook(
    listener: TcpListener,
    secret_file: PathBuf,
    hint: impl Fn(Hint) + Send + Sync + 'static,
    stop: impl Future<Output = ()>,
) {
    // Each connection may hold a body of 1 MiB.
    let bounds = ConnectionLimits { connections: 16, ..ConnectionLimits::default() };
    server::serve(listener, webhook::WebhookReceiver { secret_file, hint }, bounds, stop).await;
}
