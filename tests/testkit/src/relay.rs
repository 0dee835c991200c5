//! A relay in front of an HTTP server on loopback. It logs each call, and replaces chosen answers.

use std::{
    collections::HashMap,
    io,
    net::Ipv4Addr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use http::{Method, Request, Response, header};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::{net::TcpListener, task::JoinSet};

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
    _task: JoinSet<()>,
}

impl Relay {
    pub async fn start(upstream: &str) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let url = format!("http://{}", listener.local_addr()?);
        let client = reqwest::Client::builder().no_proxy().build().map_err(io::Error::other)?;
        let (state, mut task) = (Arc::<Mutex<State>>::default(), JoinSet::new());
        let shared = (client, upstream.to_owned(), state.clone());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let shared = shared.clone();
                let service = service_fn(move |request| relay(shared.clone(), request));
                connections
                    .spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        Ok(Self { url, state, _task: task })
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
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, tower::BoxError> {
    let (mut head, body) = request.into_parts();
    let (path, body) = (head.uri.path(), body.collect().await?.to_bytes());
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
