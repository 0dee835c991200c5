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

/// Limit on retries when the server sends `Retry-After`. client-go has the same limit.
const MAX_RETRIES_AFTER: usize = 10;
/// Delays between retries when there is no `Retry-After`, in milliseconds.
const BACKOFF: [u64; 3] = [100, 200, 400];

/// The retry state of one request.
#[derive(Debug, Clone)]
pub(crate) struct Retries {
    retry_for: Duration,
    first_sent: Option<Instant>,
    made: usize,
}

impl Retries {
    /// No retry starts later than `retry_for` after the first attempt.
    pub(crate) fn within(retry_for: Duration) -> Self {
        Self { retry_for, first_sent: None, made: 0 }
    }

    fn delay<B>(&self, result: &Result<Response<B>, BoxError>) -> Option<Duration> {
        let retry_after = match result {
            Ok(answer)
                if answer.status() == StatusCode::TOO_MANY_REQUESTS
                    || answer.status().is_server_error() =>
            {
                answer
                    .headers()
                    .get(RETRY_AFTER)
                    .and_then(|value| value.to_str().ok()?.parse().ok())
            }
            Err(error) if is_reset(error.as_ref()) => None,
            _ => return None,
        };
        let delay = match retry_after {
            Some(seconds) => {
                (self.made < MAX_RETRIES_AFTER).then(|| Duration::from_secs(seconds))?
            }
            None => Duration::from_millis(*BACKOFF.get(self.made)?),
        };
        (self.first_sent?.elapsed().saturating_add(delay) < self.retry_for).then_some(delay)
    }
}

fn is_reset(error: &(dyn Error + 'static)) -> bool {
    let causes = iter::successors(Some(error), |&error| error.source());
    causes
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
        self.made += 1;
        Some(tokio::time::sleep(delay))
    }

    fn clone_request(&mut self, request: &Request<Body>) -> Option<Request<Body>> {
        // tower calls this on the shared policy for each new request, and then on that request's
        // own copy.
        if self.made == 0 {
            self.first_sent = Some(Instant::now());
        }
        let mut copy = Request::get(request.uri()).body(Body::empty()).ok()?;
        copy.headers_mut().clone_from(request.headers());
        (request.method() == Method::GET).then_some(copy)
    }
}
