//! The tower layer that injects faults.

use std::{
    any::Any,
    fmt,
    future::pending,
    io,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::FutureExt as _;
use http::{Request, Response};
use http_body::Body;
use http_body_util::{BodyExt as _, Full};
use tower::{BoxError, Layer, Service};

use super::{
    Answer, CallId, Fault, Outcome,
    body::FaultBody,
    plan::{SimulatedProcess, TraceEntry},
};

/// How requests are identified.
#[derive(Debug, Clone)]
pub(crate) enum Protocol {
    /// As Kubernetes API calls, under the base URL's path.
    Kubernetes { prefix: String },
    /// By method, host and path.
    Http,
}

impl Protocol {
    pub(crate) fn identify<B>(&self, request: &Request<B>) -> CallId {
        match self {
            Self::Kubernetes { prefix } => CallId::kubernetes(request, prefix),
            Self::Http => CallId::http(request),
        }
    }
}

/// Injects a plan's faults into a client of the plan's current process.
///
/// Created by [`super::FaultPlan::kubernetes`] and [`super::FaultPlan::http`]. It belongs
/// innermost, below retries and directly above the connection.
#[derive(Clone)]
pub struct FaultLayer {
    process: SimulatedProcess,
    protocol: Protocol,
}

impl FaultLayer {
    pub(crate) fn new(process: SimulatedProcess, protocol: Protocol) -> Self {
        Self { process, protocol }
    }
}

impl<S> Layer<S> for FaultLayer {
    type Service = Faulty<S>;

    fn layer(&self, inner: S) -> Faulty<S> {
        Faulty { layer: self.clone(), inner }
    }
}

impl fmt::Debug for FaultLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultLayer").field("protocol", &self.protocol).finish_non_exhaustive()
    }
}

/// A service with a [`FaultLayer`] above it.
#[derive(Debug, Clone)]
pub struct Faulty<S> {
    layer: FaultLayer,
    inner: S,
}

impl<S, B, C> Service<Request<B>> for Faulty<S>
where
    S: Service<Request<B>, Response = Response<C>>,
    S::Future: Send + 'static,
    S::Error: Into<BoxError> + 'static,
    B: 'static,
    C: Body<Data = Bytes> + Send + 'static,
    C::Error: Into<BoxError>,
{
    type Response = Response<FaultBody<C>>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let FaultLayer { process, protocol } = &self.layer;
        let Some((fault, entry)) = process.admit(protocol, &request) else {
            return Box::pin(pending());
        };
        let process = process.clone();
        if fault.sends() {
            let reply = self.inner.call(request);
            Box::pin(complete_sent(fault, reply, process, entry))
        } else {
            Box::pin(complete_unsent(fault, process))
        }
    }
}

/// Completes a call that reaches the server.
async fn complete_sent<C, E>(
    fault: Fault,
    reply: impl Future<Output = Result<Response<C>, E>>,
    process: SimulatedProcess,
    entry: TraceEntry,
) -> Result<Response<FaultBody<C>>, BoxError>
where
    E: Into<BoxError>,
{
    let reply = process.outlive(async { reply.await.map_err(Into::into) }).await;
    entry.close(match &reply {
        Ok(response) => Outcome::Status(response.status()),
        Err(error) => Outcome::Failed(error.to_string()),
    });

    match fault {
        Fault::CrashAfter => {
            process.crash();
            pending().await
        }
        Fault::HangAfter => pending().await,
        Fault::HoldAfter(hold) => {
            process.outlive(hold.wait()).await;
            reply.map(|response| response.map(|body| FaultBody::whole(body, process)))
        }
        Fault::ResetAfter => reply.and_then(|_| Err(reset())),
        Fault::AnswerAfter(answer) => reply.map(|_| injected_response(answer, process)),
        Fault::Truncate { after_bytes, end } => reply
            .map(|response| response.map(|body| FaultBody::cut(body, after_bytes, end, process))),
        Fault::Pass | Fault::CrashBefore | Fault::Answer(_) | Fault::Hang | Fault::Reset => {
            reply.map(|response| response.map(|body| FaultBody::whole(body, process)))
        }
    }
}

/// Completes a call that does not reach the server.
async fn complete_unsent<C>(
    fault: Fault,
    process: SimulatedProcess,
) -> Result<Response<FaultBody<C>>, BoxError> {
    match fault {
        Fault::Answer(answer) => {
            Ok(process.outlive(async { injected_response(answer, process.clone()) }).await)
        }
        Fault::Reset => process.outlive(async { Err(reset()) }).await,
        Fault::CrashBefore
        | Fault::Hang
        | Fault::Pass
        | Fault::CrashAfter
        | Fault::AnswerAfter(_)
        | Fault::HangAfter
        | Fault::HoldAfter(_)
        | Fault::ResetAfter
        | Fault::Truncate { .. } => pending().await,
    }
}

fn injected_response<C>(answer: Answer, process: SimulatedProcess) -> Response<FaultBody<C>> {
    let Answer { status, headers, body } = answer;
    let mut response = Response::new(FaultBody::injected(body, process));
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    response
}

fn reset() -> BoxError {
    io::Error::new(io::ErrorKind::ConnectionReset, "connection reset by peer").into()
}

/// Returns a request's body, if its type allows that without consuming it.
pub(crate) fn peek<B: 'static>(body: &B) -> Option<Bytes> {
    let body: &dyn Any = body;
    if let Some(body) = body.downcast_ref::<kube::client::Body>() {
        return body.try_clone()?.collect_bytes().now_or_never()?.ok();
    }
    if let Some(body) = body.downcast_ref::<reqwest::Body>() {
        return body.as_bytes().map(Bytes::copy_from_slice);
    }
    if let Some(body) = body.downcast_ref::<Full<Bytes>>() {
        return Some(body.clone().collect().now_or_never()?.ok()?.to_bytes());
    }
    body.downcast_ref::<Bytes>().cloned()
}
