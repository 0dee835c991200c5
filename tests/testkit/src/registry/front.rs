//! A reverse proxy for the registry, which has no passwords of its own.

use std::{
    io,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use data_encoding::BASE64;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;

use crate::{
    cluster::pki::Identified,
    https::acceptor,
    server::{self, Server},
};

/// A running proxy. Dropping it stops it.
#[derive(Debug)]
pub struct Front {
    host: String,
    state: Arc<FrontState>,
    _server: Server,
}

#[derive(Debug)]
struct FrontState {
    repository_url: String,
    authorization: Option<String>,
    http: reqwest::Client,
    pages: AtomicUsize,
    latency: OnceLock<Duration>,
    /// If it is throttled, when it serves the next page.
    next_page: Mutex<Option<Instant>>,
    /// How many requests it serves at once, and what it does with a further one.
    limit: OnceLock<(usize, Overload)>,
    load: Mutex<Load>,
}

/// How a server turns away a request too many.
#[derive(Debug, Clone, Copy)]
pub enum Overload {
    Status(StatusCode),
    HangUp,
}

/// The requests for repositories that it has served. Those of the login do not count.
#[derive(Debug, Clone, Copy, Default)]
pub struct Load {
    pub requests: u32,
    /// The longest series of requests of which each arrived after the one before was answered.
    pub round_trips: u32,
    under_way: usize,
}

impl Front {
    pub(super) fn start(
        repository_url: String,
        login: Option<(&str, &str)>,
        serving: Option<&Identified>,
    ) -> io::Result<Self> {
        let authorization = login.map(|(user, password)| {
            format!("Basic {}", BASE64.encode(format!("{user}:{password}").as_bytes()))
        });
        let state = Arc::new(FrontState {
            repository_url,
            authorization,
            http: reqwest::Client::new(),
            pages: AtomicUsize::new(0),
            latency: OnceLock::new(),
            next_page: Mutex::default(),
            limit: OnceLock::new(),
            load: Mutex::default(),
        });

        let tls =
            serving.map(|serving| acceptor(&serving.certificate, &serving.key)).transpose()?;
        let shared = state.clone();
        // Tests share a front, so it must outlive the runtime of the test that has started it.
        let server = Server::on_thread("registry front", move |stream| {
            let state = shared.clone();
            let tls = tls.clone();
            let answer = move |request| state.clone().serve(request);
            async move {
                let Some(tls) = tls else { return server::http(stream, answer).await };
                // A client that does not trust the certificate aborts the handshake.
                if let Ok(stream) = tls.accept(stream).await {
                    server::http(stream, answer).await;
                }
            }
        })?;
        Ok(Self { host: server.address.to_string(), state, _server: server })
    }

    /// `HOST:PORT`, the first part of an image reference.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// From now on it serves tags as Quay does: 100 to a page, and five pages a second.
    pub fn throttle(&self) {
        *self.state.next_page.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Makes every answer take this long, as that of a distant registry does.
    pub fn slow_down(&self, latency: Duration) {
        self.state.latency.get_or_init(|| latency);
    }

    /// From now on it serves only this many requests at once.
    pub fn limit(&self, requests: usize, overload: Overload) {
        self.state.limit.get_or_init(|| (requests, overload));
    }

    pub fn load(&self) -> Load {
        *self.state.load()
    }

    /// How many pages of tags it has served.
    pub fn pages(&self) -> usize {
        self.state.pages.load(Ordering::Relaxed)
    }
}

impl FrontState {
    /// Whether a page may be served now; `None` without a limit.
    fn take_turn(&self) -> Option<bool> {
        let mut next_page = self.next_page.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = (*next_page)? <= Instant::now();
        if is_due {
            *next_page = Some(Instant::now() + Duration::from_millis(200));
        }
        Some(is_due)
    }

    fn load(&self) -> MutexGuard<'_, Load> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn serve(
        self: Arc<Self>,
        request: Request<Bytes>,
    ) -> Result<Response<Full<Bytes>>, tower::BoxError> {
        let before = {
            let mut load = self.load();
            match self.limit.get().filter(|(limit, _)| load.under_way >= *limit) {
                Some((_, Overload::Status(status))) => {
                    return Ok(Response::builder().status(status).body(Full::default())?);
                }
                Some((_, Overload::HangUp)) => return Err("too many requests".into()),
                None => load.under_way += 1,
            }
            load.round_trips
        };

        let is_login_check = request.uri().path() == "/v2/";
        let response = self.forward(request).await;
        let is_challenge =
            matches!(&response, Ok(sent) if sent.status() == StatusCode::UNAUTHORIZED);

        let mut load = self.load();
        load.under_way -= 1;
        if !is_login_check && !is_challenge {
            load.requests += 1;
            load.round_trips = load.round_trips.max(before + 1);
        }
        response
    }

    async fn forward(
        &self,
        request: Request<Bytes>,
    ) -> Result<Response<Full<Bytes>>, tower::BoxError> {
        if let Some(latency) = self.latency.get() {
            #[expect(clippy::disallowed_methods, reason = "the latency that is simulated")]
            tokio::time::sleep(*latency).await;
        }

        let mut response = Response::new(Full::default());
        let sent = request.headers().get(header::AUTHORIZATION);
        if let Some(expected) = &self.authorization
            && sent.is_none_or(|sent| sent != expected)
        {
            *response.status_mut() = StatusCode::UNAUTHORIZED;
            let challenge = HeaderValue::from_static("Basic realm=\"registry\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            return Ok(response);
        }

        let path = request.uri().to_string();
        let start = ["/tags/", "/manifests/", "/blobs/"].iter().find_map(|part| path.rfind(part));
        let rest = &path[start.unwrap_or_default()..];
        let mut url = format!("{}{rest}", self.repository_url);
        let is_tag_page = rest.starts_with("/tags/");
        let turn = if is_tag_page { self.take_turn() } else { None };
        match turn {
            Some(true) => url = url.replace("n=1000", "n=100"),
            Some(false) => {
                *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
                return Ok(response);
            }
            None => {}
        }

        let answer = self.http.request(request.method().clone(), url).send().await?;
        if is_tag_page {
            self.pages.fetch_add(1, Ordering::Relaxed);
        }
        *response.status_mut() = answer.status();
        response.headers_mut().clone_from(answer.headers());
        response.headers_mut().remove(header::TRANSFER_ENCODING);
        let body = answer.bytes().await?;
        if turn.is_some()
            && let Some(link) = link_after(&body)
        {
            response.headers_mut().insert(header::LINK, link);
        }
        *response.body_mut() = Full::new(body);
        Ok(response)
    }
}

/// The pages overlap by one tag, because the registry starts again after its very last one.
fn link_after(page: &[u8]) -> Option<HeaderValue> {
    let page: serde_json::Value = serde_json::from_slice(page).ok()?;
    let tags = page.get("tags")?.as_array().filter(|tags| tags.len() == 100)?;
    format!("<?n=100&last={}>; rel=\"next\"", tags.get(98)?.as_str()?).parse().ok()
}
