//! Lets a large list finish on a busy API server.
//!
//! kube ignores `Retry-After`, and starts a list again from its first page when any page is
//! refused. If the server refuses every tenth request, a list of twenty pages would never end.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
    time::Duration,
};

use futures::future::BoxFuture;
use http::{Method, Request, Response, StatusCode};
use kube::{client::Body, runtime::watcher::DefaultBackoff};
use tokio::time::Instant;
use tower::{BoxError, Service, ServiceExt as _};

use super::ServerClock;
use crate::retry_after;

/// How many times a refused page is requested again, as in client-go.
const MAX_PAGE_RETRIES: usize = 10;

/// Delays lists and watches until the time that the API server asked for, and repeats a refused
/// later page. A refused first page fails at once, so that its caller knows that its cache is
/// stale.
#[derive(Clone)]
pub(super) struct RetryLists<S> {
    inner: S,
    clock: ServerClock,
    /// When each path may be listed or watched again.
    not_before: Arc<Mutex<HashMap<String, Instant>>>,
}

impl<S, B> RetryLists<S>
where
    S: Service<Request<Body>, Response = Response<B>, Error: Into<BoxError>>,
{
    pub(super) fn new(inner: S, clock: ServerClock) -> Self {
        Self { inner, clock, not_before: Arc::default() }
    }

    async fn send(mut self, request: Request<Body>) -> Result<Response<B>, BoxError> {
        let is_list_or_watch = request.method() == Method::GET
            && (has_parameter(&request, "limit=") || has_parameter(&request, "watch=true"));
        if !is_list_or_watch {
            return self.inner.oneshot(request).await.map_err(Into::into);
        }

        let is_later_page = has_parameter(&request, "continue=");
        let retries = if is_later_page { MAX_PAGE_RETRIES } else { 0 };
        let mut backoff = DefaultBackoff::default().take(retries);
        let (head, _) = request.into_parts();
        let path = head.uri.path();
        loop {
            if let Some(time) = self.allowed_from(path) {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "the wait that a refused list asks for"
                )]
                tokio::time::sleep_until(time).await;
            }

            let request = Request::from_parts(head.clone(), Body::empty());
            let inner = self.inner.ready().await.map_err(Into::into)?;
            let response = inner.call(request).await.map_err(Into::into)?;
            let status = response.status();
            if status != StatusCode::TOO_MANY_REQUESTS && !status.is_server_error() {
                return Ok(response);
            }

            let requested_wait = retry_after::in_headers(response.headers(), self.clock.now());
            let backoff_wait = backoff.next();
            if let Some(wait) = requested_wait.or(backoff_wait) {
                self.postpone(path, wait);
            }
            let has_retries_left = backoff_wait.is_some();
            if !has_retries_left {
                return Ok(response);
            }
            tracing::warn!(path, %status, "a page of a list was refused; it is requested again");
        }
    }

    /// Returns when `path` may be requested again, if that is in the future.
    fn allowed_from(&self, path: &str) -> Option<Instant> {
        let mut times = self.not_before.lock().unwrap_or_else(PoisonError::into_inner);
        times.retain(|_, time| *time > Instant::now());
        times.get(path).copied()
    }

    fn postpone(&self, path: &str, wait: Duration) {
        let mut times = self.not_before.lock().unwrap_or_else(PoisonError::into_inner);
        times.insert(path.to_owned(), Instant::now() + wait);
    }
}

/// Whether a parameter of the request's query starts with `prefix`.
fn has_parameter(request: &Request<Body>, prefix: &str) -> bool {
    let query = request.uri().query().unwrap_or_default();
    query.split('&').any(|parameter| parameter.starts_with(prefix))
}

impl<S, B> Service<Request<Body>> for RetryLists<S>
where
    S: Service<Request<Body>, Response = Response<B>, Error: Into<BoxError>, Future: Send>,
    S: Clone + Send + 'static,
    B: Send + 'static,
{
    type Response = Response<B>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<B>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        // `send` waits until its own clone of the inner service is ready.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}
