//! Repeats a GET that the server could not answer just now. Writes are never repeated.
//!
//! kube's own policy repeats writes too, knows no deadline, and gives up on 500 and 502.

use std::{
    error::Error,
    io, iter,
    time::{Duration, Instant},
};

use http::{Method, Request, Response, StatusCode, header::RETRY_AFTER};
use kube::client::Body;
use tower::{BoxError, retry::Policy};

/// Retries where the server says when: as many as client-go makes.
const MOST_INVITED: usize = 10;
/// The waits before the retries where it does not, in milliseconds.
const BACKOFF: [u64; 3] = [100, 200, 400];

/// The retries of one request.
#[derive(Debug, Clone)]
pub(crate) struct Retries {
    patience: Duration,
    first_sent: Option<Instant>,
    made: usize,
}

impl Retries {
    /// No retry begins later than `patience` after the request.
    pub(crate) fn within(patience: Duration) -> Self {
        Self { patience, first_sent: None, made: 0 }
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
            Some(seconds) => (self.made < MOST_INVITED).then(|| Duration::from_secs(seconds))?,
            None => Duration::from_millis(*BACKOFF.get(self.made)?),
        };
        (self.first_sent?.elapsed().saturating_add(delay) < self.patience).then_some(delay)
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
        // Called on the shared policy for each new request, then on that request's own copy.
        if self.made == 0 {
            self.first_sent = Some(Instant::now());
        }
        let mut copy = Request::get(request.uri()).body(Body::empty()).ok()?;
        copy.headers_mut().clone_from(request.headers());
        (request.method() == Method::GET).then_some(copy)
    }
}
