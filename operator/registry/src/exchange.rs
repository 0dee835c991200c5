//! Sends one request to a registry. It enforces the host policy, the size limit and the host's rate
//! limit, and uses only the credential that the caller passes.

use std::time::Duration;

use belay_clock::{after, between};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, header, response::Parts};
use jiff::Timestamp;
use oci_client::secrets::RegistryAuth;
use reqwest::Url;
use tokio::time::Instant;

use super::{
    Access, HostRefusal, Patience, Registry, RegistryError, RequestKind, ResponseProblem,
    client::within,
    hosts::host_name,
    overload::Retries,
    pace::{HostPace, Priority, Tempo},
    patience::Refusal,
    places::Reuse,
    reply::Reply,
    throttles::{Bucket, DelayScope},
};
use crate::support::{
    body::{self, BodyError},
    retry_after,
};

/// The maximum number of redirects to follow.
const MAX_REDIRECTS: u32 = 3;
/// The delay after a 429 that names none.
const DEFAULT_RETRY_AFTER: Duration = Duration::from_mins(1);
/// How long one request may wait in total before its retries.
const MAX_RETRY_WAIT: Duration = Duration::from_secs(5);

/// The `Accept` header for a manifest. It has all four media types, because a registry returns a
/// different digest if the client does not accept an index.
const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.docker.distribution.manifest.v2+json";

pub(super) struct RegistryRequest<'a> {
    pub(super) kind: RequestKind,
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) access: &'a Access,
    /// Whether the registry has accepted the password in `access`, so that it locks no account.
    pub(super) is_password_accepted: bool,
}

impl<'a> RegistryRequest<'a> {
    pub(super) fn get(kind: RequestKind, url: Url, access: &'a Access) -> Self {
        Self { kind, method: Method::GET, url, access, is_password_accepted: false }
    }

    fn is_list(&self) -> bool {
        self.kind == RequestKind::Tags
    }

    /// Whether it sends a password that may be wrong to a token server, or checks one.
    fn is_login(&self) -> bool {
        self.kind == RequestKind::Token && !self.access.is_anonymous() && !self.is_password_accepted
    }

    /// The kind of delay that this request must wait for, besides [`DelayScope::All`].
    fn delay_scope(&self) -> DelayScope {
        match self.kind {
            RequestKind::Tags => DelayScope::Lists,
            RequestKind::Manifest if self.method == Method::GET => DelayScope::Pulls,
            _ => DelayScope::All,
        }
    }
}

/// A response that asks for fewer requests.
struct Throttling {
    status: StatusCode,
    requested_wait: Option<Duration>,
}

impl Throttling {
    /// Recognises a 429, and a 503 with `Retry-After`.
    fn in_reply(reply: &Reply, now: Timestamp) -> Option<Self> {
        let in_header = retry_after::in_headers(&reply.headers, now);
        let requested_wait = match reply.status {
            StatusCode::TOO_MANY_REQUESTS => {
                in_header.or_else(|| retry_after::in_body(&reply.body, now))
            }
            StatusCode::SERVICE_UNAVAILABLE if in_header.is_some() => in_header,
            _ => return None,
        };
        Some(Self { status: reply.status, requested_wait })
    }

    /// Decides which requests must wait after one of the scope `refused` was throttled.
    fn scope_to_delay(&self, refused: DelayScope) -> DelayScope {
        match refused {
            // Lists often have a lower limit of their own, unless the host names a delay.
            DelayScope::Lists if self.requested_wait.is_none() => DelayScope::Lists,
            // A 429 means that the pulls are used up, whereas a 503 is about the whole host.
            DelayScope::Pulls if self.status == StatusCode::TOO_MANY_REQUESTS => DelayScope::Pulls,
            _ => DelayScope::All,
        }
    }
}

impl Registry {
    /// Sends a request, follows its redirects, and reads the response. A 429, or a 503 with
    /// `Retry-After`, is an error.
    pub(super) async fn request(
        &self,
        mut request: RegistryRequest<'_>,
    ) -> Result<Reply, RegistryError> {
        // A token must come from the URL that was checked, so its request follows no redirect.
        let mut redirects_left = if request.kind == RequestKind::Token { 0 } else { MAX_REDIRECTS };
        loop {
            let reply = self.send_within_limit(&request).await?;
            match reply.redirect_target() {
                Some(target) if redirects_left > 0 => request.url = target,
                _ => return Ok(reply),
            }
            redirects_left -= 1;
        }
    }

    /// Sends a request within the host's rate limit, and repeats it if that is worth the wait.
    async fn send_within_limit(
        &self,
        request: &RegistryRequest<'_>,
    ) -> Result<Reply, RegistryError> {
        let host = host_name(&request.url);
        let kind = request.kind;
        if let Err(refusal) = self.hosts.check_registry_request(&request.url, kind) {
            return Err(RegistryError::NotAllowed { host, kind, refusal });
        }
        self.record_use(&request.url);

        let bucket = Bucket { host: host.clone(), credential_id: request.access.credential_id };
        let is_anonymous = bucket.credential_id.is_none();
        let throttled = |until, was_sent| RegistryError::Throttled {
            host: host.clone(),
            kind,
            until,
            was_sent,
            is_anonymous,
        };
        let scope = request.delay_scope();
        // For a person, a limit on pulls must not slow the lists down, and no request is urgent.
        let (paced_scope, priority) = match self.patience {
            Some(_) => (scope, Priority::List),
            None if request.is_list() => (DelayScope::All, Priority::List),
            None => (DelayScope::All, Priority::ImageCheck),
        };
        let mut waited = Duration::ZERO;
        let mut retries = Retries::default();

        loop {
            // A host has a pace, which is a gap between requests, once it has refused one.
            let pace = self.throttles().pace(&bucket, paced_scope);
            if let Some(pace) = &pace {
                pace.wait_for_turn(priority).await;
            }
            let is_careful = retries.was_turned_away() && self.proxy.is_some();
            let place = match self.patience {
                Some(_) => Some(self.places.take(&host, is_careful).await),
                None => None,
            };
            // The host may have refused another request while this one waited for its place.
            if self.throttles().pace(&bucket, paced_scope).is_some_and(|pace| pace.is_paused()) {
                continue;
            }
            let delayed_until = self.throttles().delayed_until(&bucket, scope, self.clock.now());
            if let Some(until) = delayed_until {
                let delay = between(self.clock.now(), until);
                if !self.patience.is_some_and(|patience| patience.outlasts(delay)) {
                    return Err(throttled(until, false));
                }
                self.throttles().start_pace(&bucket, paced_scope, Tempo::PERSON).pause_for(delay);
                continue;
            }

            let sent = Instant::now();
            let reuse = place.as_ref().map_or(Reuse::Lasting, |place| place.reuse);
            let result = self.send_in_time(request, &host, reuse).await;
            let now = self.clock.now();
            let throttling =
                result.as_ref().ok().and_then(|reply| Throttling::in_reply(reply, now));
            if let Some(place) = place {
                if throttling.is_some() {
                    place.record_overload();
                } else if retries.record(&place, &result, request.is_login()) {
                    continue;
                }
            }

            let reply = result?;
            let Some(throttling) = throttling else {
                if let Some(pace) = pace {
                    pace.speed_up();
                }
                return Ok(reply);
            };

            // Pulls come back one by one, so the operator asks again long before the window ends.
            let window = self.patience.and_then(|_| used_up_window(&reply.headers));
            let requested_wait = throttling.requested_wait.or(window);
            let is_repeated = if let Some(patience) = self.patience {
                let pace = self.throttles().start_pace(&bucket, paced_scope, Tempo::PERSON);
                pause_for_person(&pace, patience, request, sent, requested_wait)
            } else if request.is_list() || pace.is_some() {
                let pace = self.throttles().start_pace(&bucket, paced_scope, Tempo::OPERATOR);
                pause_for_operator(&pace, &mut waited, sent, requested_wait)
            } else {
                false
            };

            // A pace stops only its own requests, but a delay that the host names stops others too.
            let until = after(now, requested_wait.unwrap_or(DEFAULT_RETRY_AFTER));
            if !is_repeated || (self.patience.is_some() && requested_wait.is_some()) {
                let scope = throttling.scope_to_delay(scope);
                self.throttles().record_delay(bucket.clone(), scope, until, now);
            }
            if !is_repeated {
                return Err(throttled(until, true));
            }
        }
    }

    async fn send_in_time(
        &self,
        request: &RegistryRequest<'_>,
        host: &str,
        reuse: Reuse,
    ) -> Result<Reply, RegistryError> {
        let sending = Box::pin(within(self.timeout, host, self.send(request, host, reuse)));
        match &self.proxy {
            Some(proxy) => proxy.send(&request.url, sending, |reply| reply.status).await,
            None => sending.await,
        }
    }

    /// Sends one request, without checks or redirects.
    async fn send(
        &self,
        request: &RegistryRequest<'_>,
        host: &str,
        reuse: Reuse,
    ) -> Result<Reply, RegistryError> {
        let kind = request.kind;
        let mut response = self.build_request(request, reuse).send().await;
        // A server may close an idle connection just as a request is sent on it. A login is not
        // repeated, because a wrong password must count only once.
        if !request.is_login() && response.as_ref().is_err_and(is_connection_lost) {
            response = self.build_request(request, reuse).send().await;
        }
        let response = response.map_err(|error| transport_error(host, kind, error))?;
        let (head, body) = http::Response::<reqwest::Body>::from(response).into_parts();

        // Google describes each of up to 10,000 images in one page of tags.
        let limit =
            if request.is_list() { self.size_limit.saturating_mul(2) } else { self.size_limit };
        let is_compressed = request.is_list() && body::is_gzip(&head.headers);
        let body = match body::read(body, limit).await {
            Ok(body) if is_compressed => body::gunzip(&body, limit).map_err(|error| match error {
                BodyError::TooLarge => ResponseProblem::TooLarge,
                BodyError::Broken(_) => ResponseProblem::BrokenCompression,
            }),
            Ok(body) => Ok(body),
            Err(BodyError::TooLarge) => Err(ResponseProblem::TooLarge),
            Err(BodyError::Broken(error)) => return Err(transport_error(host, kind, error)),
        };

        let host = host.to_owned();
        let body = match body {
            Ok(body) => body,
            Err(problem) if head.status.is_success() => {
                return Err(RegistryError::Unreadable { host, kind, problem });
            }
            // The status of an error response is enough.
            Err(_) => Bytes::new(),
        };
        let url = request.url.clone();
        let Parts { version, status, headers, .. } = head;
        Ok(Reply { url, host, kind, version, status, headers, body })
    }

    /// Adds the headers and the authorization to a request.
    fn build_request(
        &self,
        request: &RegistryRequest<'_>,
        reuse: Reuse,
    ) -> reqwest::RequestBuilder {
        let RegistryRequest { kind, method, url, access, .. } = request;
        let http = if reuse == Reuse::Brief { &self.brief_http } else { &self.http };
        let mut builder = http.request(method.clone(), url.clone());
        if reuse == Reuse::Never {
            builder = builder.header(header::CONNECTION, "close");
        }
        let builder = match kind {
            RequestKind::Manifest => builder.header(header::ACCEPT, MANIFEST_TYPES),
            RequestKind::Tags => builder
                .header(header::ACCEPT, "application/json")
                .header(header::ACCEPT_ENCODING, "gzip"),
            RequestKind::Token | RequestKind::Blob => builder,
        };

        // A redirect must not take the credential to another host, port or scheme.
        if url.origin() != access.issued_for.origin() {
            return builder;
        }
        match &access.auth {
            RegistryAuth::Bearer(token) => builder.bearer_auth(token),
            RegistryAuth::Basic(user, password) => builder.basic_auth(user, Some(password)),
            RegistryAuth::Anonymous => builder,
        }
    }
}

/// Returns the time over which a limit counts, if nothing of it is left. Docker Hub names no delay,
/// but says `RateLimit-Remaining: 0;w=21600`.
fn used_up_window(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("ratelimit-remaining")?.to_str().ok()?;
    let seconds = retry_after::parse_unsigned(text.replace(' ', "").strip_prefix("0;w=")?)?;
    Some(Duration::from_secs(seconds).clamp(retry_after::MIN_DELAY, retry_after::MAX_DELAY))
}

/// Whether an open connection has ended before the response began.
fn is_connection_lost(error: &reqwest::Error) -> bool {
    error.is_request() && !error.is_connect() && !error.is_timeout()
}

/// Pauses the host after a refusal, and returns whether to repeat the request. `waited` adds up the
/// pauses of this request.
fn pause_for_operator(
    pace: &HostPace,
    waited: &mut Duration,
    sent: Instant,
    requested_wait: Option<Duration>,
) -> bool {
    // The retries of one request widen the gap between requests only once.
    if waited.is_zero() {
        pace.slow_down(sent);
    }

    // Unless the host names a delay, each one is twice as long as the one before. A named delay is
    // at least a second, so the retries always come to an end.
    let delay = requested_wait.unwrap_or(*waited + Tempo::OPERATOR.first_gap);
    *waited += delay;
    if *waited > MAX_RETRY_WAIT {
        return false;
    }
    pace.pause_for(delay);
    true
}

/// Like [`pause_for_operator`], while a person waits.
fn pause_for_person(
    pace: &HostPace,
    patience: Patience,
    request: &RegistryRequest<'_>,
    sent: Instant,
    requested_wait: Option<Duration>,
) -> bool {
    pace.slow_down(sent);
    let is_login = request.is_login();
    let refusal = Refusal { requested_wait, is_login, since: pace.refusing_since() };

    let Some(pause) = patience.pause_after(refusal) else {
        // The requests that wait for their turn need not wait any longer to fail.
        pace.end();
        return false;
    };
    pace.pause_for(pause);
    true
}

fn transport_error(host: &str, kind: RequestKind, error: reqwest::Error) -> RegistryError {
    let host = host.to_owned();
    match HostRefusal::find_in(&error) {
        Some(refusal) => RegistryError::NotAllowed { host, kind, refusal: refusal.clone() },
        None => RegistryError::Transport { host, kind, source: error.without_url() },
    }
}
