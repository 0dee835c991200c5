//! Retries GETs after transient failures. Writes are never retried.
//!
//! kube's own policy retries writes too, has no deadline, and gives up on 500 and 502.

use std::{
    error::Error,
    io, iter,
    time::{Duration, Instant},
};

use http::{Method, Request, Response, StatusCode, header::RETRY_AFTER};
use kube::client::Body;
use tower::{BoxError, retry::Policy};

/// The most retries if the server sends `Retry-After`. client-go has the same limit.
const MAX_REQUESTED_RETRIES: usize = 10;
/// The delay before each retry if there is no `Retry-After`.
const BACKOFF_MILLISECONDS: [u64; 3] = [100, 200, 400];

/// The retry state of one request.
#[derive(Debug, Clone)]
pub(crate) struct Retries {
    /// No retry starts later than this after the first attempt.
    retry_for: Duration,
    /// `None` until the request has been sent.
    first_sent: Option<Instant>,
    retry_count: usize,
}

impl Retries {
    /// Creates a policy that starts no retry later than `retry_for` after the first attempt.
    pub(crate) fn within(retry_for: Duration) -> Self {
        Self { retry_for, first_sent: None, retry_count: 0 }
    }

    /// Returns how long to wait before the next attempt, or `None` to give up.
    fn delay<B>(&self, result: &Result<Response<B>, BoxError>) -> Option<Duration> {
        let requested_delay = match result {
            Ok(response) if is_transient(response.status()) => retry_after(response),
            // This is retried too, but there is no response that could request a delay.
            Err(error) if is_connection_reset(error.as_ref()) => None,
            _ => return None,
        };

        let delay = if let Some(requested_delay) = requested_delay {
            if self.retry_count >= MAX_REQUESTED_RETRIES {
                return None;
            }
            requested_delay
        } else {
            let milliseconds = BACKOFF_MILLISECONDS.get(self.retry_count)?;
            Duration::from_millis(*milliseconds)
        };

        let elapsed = self.first_sent?.elapsed();
        if elapsed.saturating_add(delay) < self.retry_for { Some(delay) } else { None }
    }
}

fn is_transient(status: StatusCode) -> bool {
    status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error()
}

fn retry_after<B>(response: &Response<B>) -> Option<Duration> {
    let header = response.headers().get(RETRY_AFTER)?;
    let seconds = header.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}

fn is_connection_reset(error: &(dyn Error + 'static)) -> bool {
    iter::successors(Some(error), |&error| error.source())
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| cause.kind() == io::ErrorKind::ConnectionReset)
}

impl<B> Policy<Request<Body>, Response<B>, BoxError> for Retries {
    type Future = tokio::time::Sleep;

    #[expect(clippy::disallowed_methods, reason = "the wait that the server asks for")]
    fn retry(
        &mut self,
        _: &mut Request<Body>,
        result: &mut Result<Response<B>, BoxError>,
    ) -> Option<Self::Future> {
        let delay = self.delay(result)?;
        self.retry_count += 1;
        Some(tokio::time::sleep(delay))
    }

    fn clone_request(&mut self, request: &Request<Body>) -> Option<Request<Body>> {
        // tower calls this on the shared policy for each new request, and then on that request's
        // own copy.
        if self.retry_count == 0 {
            self.first_sent = Some(Instant::now());
        }

        // tower does not retry a request of which it has no copy.
        if request.method() != Method::GET {
            return None;
        }
        let mut copy = Request::get(request.uri()).body(Body::empty()).ok()?;
        copy.headers_mut().clone_from(request.headers());
        Some(copy)
    }
}
