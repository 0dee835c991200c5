//! A relay in front of an HTTP server on loopback. It logs each call, and replaces chosen answers.

use std::{
    collections::HashMap,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use http::{Method, Request, Response, header};
use http_body_util::Full;
use serde_json::{Value, json};

use crate::server::{self, Server};

/// What happens to one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    /// The call's index among those about one subject, from 0.
    pub call: usize,
    /// The status that the client gets; `None` ends the connection without an answer.
    pub status: Option<u16>,
    /// Whether the server still gets the request.
    pub takes_effect: bool,
}

/// A call that the relay got.
#[derive(Debug, Clone)]
pub struct Call {
    pub method: Method,
    pub path: String,
    /// The server's own answer, if it was asked and accepted the request.
    pub accepted: Option<Value>,
}

#[derive(Debug, Default)]
struct State {
    /// By subject.
    faults: HashMap<String, Fault>,
    calls: Vec<Call>,
}

/// Dropping it stops it. A call's subject is any segment of its path.
#[derive(Debug)]
pub struct Relay {
    pub url: String,
    state: Arc<Mutex<State>>,
    _server: Server,
}

impl Relay {
    pub async fn start(upstream: &str) -> io::Result<Self> {
        let client = reqwest::Client::builder().no_proxy().build().map_err(io::Error::other)?;
        let state = Arc::<Mutex<State>>::default();
        let shared = (client, upstream.to_owned(), state.clone());
        let server = Server::start(move |stream| {
            let shared = shared.clone();
            server::http(stream, move |request| relay(shared.clone(), request))
        })
        .await?;
        Ok(Self { url: format!("http://{}", server.address), state, _server: server })
    }

    /// Replaces one answer about a subject.
    pub fn inject(&self, subject: &str, fault: Fault) {
        lock(&self.state).faults.insert(subject.to_owned(), fault);
    }

    /// The calls about a subject.
    pub fn calls(&self, subject: &str) -> Vec<Call> {
        lock(&self.state)
            .calls
            .iter()
            .filter(|call| is_about(&call.path, subject))
            .cloned()
            .collect()
    }
}

async fn relay(
    (client, upstream, state): (reqwest::Client, String, Arc<Mutex<State>>),
    request: Request<Bytes>,
) -> Result<Response<Full<Bytes>>, tower::BoxError> {
    let (mut head, body) = request.into_parts();
    let path = head.uri.path();
    let (at, fault) = {
        let mut state = lock(&state);
        let earlier =
            |subject| state.calls.iter().filter(|call| is_about(&call.path, subject)).count();
        let fault = path.split('/').find_map(|subject| {
            state.faults.get(subject).filter(|fault| fault.call == earlier(subject)).copied()
        });
        state.calls.push(Call {
            method: head.method.clone(),
            path: path.to_owned(),
            accepted: None,
        });
        (state.calls.len() - 1, fault)
    };
    let mut response = Response::builder();
    if fault.is_none_or(|fault| fault.takes_effect) {
        head.headers.remove(header::HOST);
        let request = client.request(head.method, format!("{upstream}{}", head.uri));
        let answer = request.headers(head.headers).body(body).send().await?;
        let (status, body) = (answer.status(), answer.bytes().await?);
        lock(&state).calls[at].accepted =
            serde_json::from_slice(&body).ok().filter(|_| status.is_success());
        if fault.is_none() {
            return Ok(response.status(status).body(body.into())?);
        }
    }
    let status = fault.and_then(|fault| fault.status).ok_or("the connection is reset")?;
    if status == 429 {
        response = response.header(header::RETRY_AFTER, 1);
    }
    Ok(response.status(status).body(json!({ "message": "injected" }).to_string().into())?)
}

fn is_about(path: &str, subject: &str) -> bool {
    path.split('/').any(|segment| segment == subject)
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
