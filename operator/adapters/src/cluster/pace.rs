//! Limits how often a watch is opened.
//!
//! kube reopens a watch as soon as it ends. Behind a proxy that cuts watches short, that would
//! flood the API server.

use std::{
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt as _, future::BoxFuture, stream};
use http::{Request, Response};
use http_body_util::{BodyExt as _, BodyStream, StreamBody, combinators::UnsyncBoxBody};
use kube::client::Body;
use tokio::time::Instant;
use tower::{BoxError, Service};

const MIN_WATCH_DURATION: Duration = Duration::from_secs(1);

/// Delays the end of a watch until it has lasted [`MIN_WATCH_DURATION`]. Events are not delayed.
pub(super) struct PaceWatches<S>(pub(super) S);

impl<S, B> Service<Request<Body>> for PaceWatches<S>
where
    S: Service<Request<Body>, Response = Response<B>, Future: Send + 'static>,
    B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    type Response = Response<UnsyncBoxBody<Bytes, BoxError>>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Self::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
        let earliest_end = Instant::now() + MIN_WATCH_DURATION;
        let response = self.0.call(request);
        Box::pin(async move {
            let response = response.await?.map(|body| body.map_err(Into::into).boxed_unsync());
            if is_watch && response.status().is_success() {
                Ok(response.map(|body| delay_end(body, earliest_end)))
            } else {
                Ok(response)
            }
        })
    }
}

/// Passes the frames of `body` on at once, but holds back its end or its error until `until`.
fn delay_end(
    body: UnsyncBoxBody<Bytes, BoxError>,
    until: Instant,
) -> UnsyncBoxBody<Bytes, BoxError> {
    // The final `None` stands for the end of the body.
    let frames = BodyStream::new(body).map(Some).chain(stream::iter([None]));
    StreamBody::new(frames.filter_map(move |frame| async move {
        if !matches!(frame, Some(Ok(_))) {
            #[expect(
                clippy::disallowed_methods,
                reason = "the wait before a watch is opened again"
            )]
            tokio::time::sleep_until(until).await;
        }
        frame
    }))
    .boxed_unsync()
}

#[cfg(test)]
mod tests {
    use http_body::Frame;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("/pods?&watch=true", 200, MIN_WATCH_DURATION)]
    #[case("/pods?&watch=true", 403, Duration::ZERO)]
    #[case("/pods?&limit=25", 200, Duration::ZERO)]
    #[tokio::test(start_paused = true)]
    async fn only_the_end_of_a_watch_is_held_back(
        #[case] uri: &str,
        #[case] status: u16,
        #[case] lasts: Duration,
        #[values(None, Some("cut"))] error: Option<&'static str>,
    ) {
        let mut service = PaceWatches(tower::service_fn(move |_| {
            let frames = [Ok(Frame::data(Bytes::from("event")))].into_iter().chain(error.map(Err));
            std::future::ready(
                Response::builder().status(status).body(StreamBody::new(stream::iter(frames))),
            )
        }));

        let start = Instant::now();
        let mut body = service.call(Request::get(uri).body(Body::empty()).unwrap()).await.unwrap();
        assert!(body.frame().await.unwrap().is_ok() && start.elapsed().is_zero());
        assert_eq!((body.frame().await.is_some(), start.elapsed()), (error.is_some(), lasts));
    }
}
