//! Turns the outcome of an exchange into HTTP.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header::CONTENT_LENGTH};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use tokio::net::TcpStream;

use super::{
    answer::Answer,
    command,
    exchange::{self, ConnectionAction, Incoming},
    state::GitHubState,
};
use crate::{server, wait};

type ResponseBody = UnsyncBoxBody<Bytes, io::Error>;

/// Ignores poisoning, so that one test's panic does not take the server down.
pub(super) fn lock(state: &Mutex<GitHubState>) -> MutexGuard<'_, GitHubState> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) async fn serve(stream: TcpStream, state: Arc<Mutex<GitHubState>>) {
    let Ok(address) = stream.local_addr() else { return };
    let answer = move |request: Request<Bytes>| {
        let (head, body) = request.into_parts();
        let mut state = lock(&state);
        let outcome = if head.uri.path() == command::PATH {
            ConnectionAction::Send(command::answer(&mut state, &body))
        } else {
            exchange::answer(&mut state, &Incoming::new(&head, &body), &format!("http://{address}"))
        };
        respond(outcome)
    };
    server::http(stream, answer).await;
}

async fn respond(outcome: ConnectionAction) -> Result<Response<ResponseBody>, tower::BoxError> {
    match outcome {
        ConnectionAction::Send(answer) => Ok(whole(answer)),
        ConnectionAction::Truncate(answer, bytes) => Ok(truncated(answer, bytes)),
        ConnectionAction::Drip(answer) => Ok(dripping(answer)),
        ConnectionAction::Close => Err("the script closes the connection".into()),
        ConnectionAction::Hang => std::future::pending().await,
    }
}

fn whole(answer: Answer) -> Response<ResponseBody> {
    let body = Full::new(Bytes::from(answer.body)).map_err(|never| match never {});
    let mut response = Response::new(body.boxed_unsync());
    *response.status_mut() = answer.status;
    *response.headers_mut() = answer.headers;
    response
}

/// Announces the whole body, sends part of it and ends the connection.
fn truncated(answer: Answer, bytes: usize) -> Response<ResponseBody> {
    let length = HeaderValue::from(answer.body.len());
    let mut part = Bytes::from(answer.body);
    part.truncate(bytes);
    let sent = stream::once(async move { Ok(Frame::data(part)) });
    let end = stream::once(async {
        // What was sent is flushed before the error is seen.
        tokio::task::yield_now().await;
        Err(io::Error::from(io::ErrorKind::ConnectionAborted))
    });
    let body = StreamBody::new(sent.chain(end)).boxed_unsync();
    announced(answer.status, answer.headers, body, length)
}

/// Announces a megabyte, and sends one space at a time.
fn dripping(answer: Answer) -> Response<ResponseBody> {
    let drops = stream::unfold((), |()| async {
        wait::pause().await;
        Some((Ok(Frame::data(Bytes::from_static(b" "))), ()))
    });
    let body = StreamBody::new(drops).boxed_unsync();
    announced(answer.status, answer.headers, body, HeaderValue::from(1_u32 << 20))
}

fn announced(
    status: StatusCode,
    headers: HeaderMap,
    body: ResponseBody,
    length: HeaderValue,
) -> Response<ResponseBody> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    response.headers_mut().insert(CONTENT_LENGTH, length);
    response
}
