//! A reverse proxy for the registry, which has no passwords of its own.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use data_encoding::BASE64;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpListener, task::JoinSet};

/// A running proxy. Dropping it stops it.
#[derive(Debug)]
pub struct Front {
    host: String,
    state: Arc<State>,
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct State {
    repository_url: String,
    authorization: Option<String>,
    http: reqwest::Client,
    pages: AtomicUsize,
}

impl Front {
    pub(super) async fn start(
        repository_url: String,
        login: Option<(&str, &str)>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let host = listener.local_addr()?.to_string();
        let authorization = login.map(|(user, password)| {
            format!("Basic {}", BASE64.encode(format!("{user}:{password}").as_bytes()))
        });
        let (http, pages) = (reqwest::Client::new(), AtomicUsize::new(0));
        let state = Arc::new(State { repository_url, authorization, http, pages });
        let (shared, mut task) = (state.clone(), JoinSet::new());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((connection, _)) = listener.accept().await {
                let state = shared.clone();
                let service = service_fn(move |request| state.clone().forward(request));
                let connection = TokioIo::new(connection);
                connections.spawn(http1::Builder::new().serve_connection(connection, service));
            }
        });
        Ok(Self { host, state, _task: task })
    }

    /// `HOST:PORT`, the first part of an image reference.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// How many pages of tags it has served.
    pub fn pages(&self) -> usize {
        self.state.pages.load(Ordering::Relaxed)
    }
}

impl State {
    async fn forward(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> reqwest::Result<Response<Full<Bytes>>> {
        let mut response = Response::new(Full::default());
        let shown = request.headers().get(header::AUTHORIZATION);
        if self.authorization.as_ref().is_some_and(|own| shown.is_none_or(|shown| shown != own)) {
            *response.status_mut() = StatusCode::UNAUTHORIZED;
            let challenge = HeaderValue::from_static("Basic realm=\"registry\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            return Ok(response);
        }
        let path = request.uri().to_string();
        let start = ["/tags/", "/manifests/", "/blobs/"].iter().find_map(|part| path.rfind(part));
        let rest = &path[start.unwrap_or_default()..];
        let url = format!("{}{rest}", self.repository_url);
        let answer = self.http.request(request.method().clone(), url).send().await?;
        self.pages.fetch_add(usize::from(rest.starts_with("/tags/")), Ordering::Relaxed);
        *response.status_mut() = answer.status();
        response.headers_mut().clone_from(answer.headers());
        response.headers_mut().remove(header::TRANSFER_ENCODING);
        *response.body_mut() = Full::new(answer.bytes().await?);
        Ok(response)
    }
}
