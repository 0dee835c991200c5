//! Sends one request to a registry. It enforces the host policy, the size limit and the host's rate
//! limit, and uses only the credential that the caller passes.

use std::{
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, header};
use oci_client::secrets::RegistryAuth;
use reqwest::Url;

use super::{
    HostPolicy, Identity, Lookup, PullCredential, Refusal, RegistryError, Stage,
    cache::ContentCache,
    error::TOO_LARGE,
    hosts::host_and_port,
    identity::Tokens,
    pace::FIRST_GAP,
    resolver::CheckedResolver,
    sessions::Sessions,
    throttles::{Bucket, DelayScope, Throttles},
};
use crate::{
    body::{self, BodyError},
    clock::{Clock, after},
    egress::{self, Proxy},
    retry_after,
};

/// The maximum number of redirects to follow.
const MAX_REDIRECTS: u32 = 3;
/// The delay after a 429 that names none.
const DEFAULT_RETRY_AFTER: Duration = Duration::from_mins(1);
/// How long one request may wait in total before its retries.
const MAX_RETRY_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct Settings {
    pub hosts: HostPolicy,
    /// CA certificates to trust in addition to the system's.
    pub ca: Vec<rustls::pki_types::CertificateDer<'static>>,
    /// The timeout for all requests about one image together.
    pub timeout: Duration,
    /// The size limit of a response, in bytes. A page of tags may have twice as many.
    pub limit: usize,
    /// Resolves host names.
    pub lookup: Lookup,
    pub clock: Clock,
    /// With a proxy, `hosts` must be [closed](HostPolicy::closed).
    pub proxy: Option<Proxy>,
    /// The operator's own `dockerconfigjson` file.
    pub credentials_file: Option<PathBuf>,
    /// The operator's cloud identity.
    pub identity: Option<Identity>,
}

impl Settings {
    /// The default settings, with this host policy.
    pub fn new(hosts: HostPolicy) -> Self {
        Self {
            hosts,
            ca: Vec::new(),
            timeout: Duration::from_secs(30),
            limit: 4 << 20,
            lookup: Lookup::system(),
            clock: Clock::system(),
            proxy: None,
            credentials_file: None,
            identity: None,
        }
    }
}

/// A client for all registries.
pub struct Registry {
    pub(super) http: reqwest::Client,
    pub(super) credentials_file: Option<PathBuf>,
    pub(super) tokens: Option<Tokens>,
    pub(super) hosts: Arc<HostPolicy>,
    throttles: Mutex<Throttles>,
    pub(super) contents: ContentCache,
    pub(super) sessions: Sessions,
    timeout: Duration,
    limit: usize,
    pub(super) clock: Clock,
}

/// The authorization that a registry accepted, for further requests about the same image.
#[derive(Clone)]
pub struct Access {
    pub(crate) auth: RegistryAuth,
    /// The only scheme, host and port that `auth` is sent to.
    pub(crate) issued_for: Box<Url>,
    /// The fingerprint of the credential whose rate limit applies.
    pub(crate) credential_id: Option<[u8; 32]>,
}

impl Access {
    /// For the first request, whose challenge says how to authenticate.
    pub(super) fn anonymous(base: &Url, credential: Option<&PullCredential>) -> Self {
        let credential_id = credential.map(PullCredential::fingerprint);
        Self { auth: RegistryAuth::Anonymous, issued_for: base.clone().into(), credential_id }
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Access")
    }
}

pub(crate) struct RegistryRequest<'a> {
    pub(crate) stage: Stage,
    pub(crate) method: Method,
    pub(crate) url: Url,
    /// The value of the `Accept` header. If it is empty, none is sent.
    pub(crate) accept: &'static str,
    pub(crate) access: &'a Access,
    /// Whether redirects are followed.
    pub(crate) follow: bool,
}

/// A response with its whole body.
#[derive(Debug)]
pub(crate) struct Reply {
    /// The final URL, after redirects.
    pub(crate) url: Url,
    pub(crate) host: String,
    stage: Stage,
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Registry {
    /// Builds the client. It ignores the proxy variables, because the addresses that a proxy
    /// resolves cannot be checked.
    ///
    /// # Errors
    /// TLS cannot be set up.
    pub fn new(settings: Settings) -> Result<Self, egress::SetupError> {
        let tokens = settings
            .identity
            .as_ref()
            .map(|identity| Tokens::new(identity, &settings))
            .transpose()?;
        let Settings { hosts, ca, timeout, limit, lookup, clock, proxy, credentials_file, .. } =
            settings;

        let hosts = Arc::new(hosts);
        let http = egress::builder(&ca, proxy.as_ref())?;
        let http = if proxy.is_some() { http } else { http.no_proxy() };
        let resolver =
            CheckedResolver { hosts: hosts.clone(), proxy: proxy.map(|proxy| proxy.host), lookup };
        let http = http
            .user_agent(egress::USER_AGENT)
            .pool_max_idle_per_host(2)
            .dns_resolver(Arc::new(resolver))
            .build()?;

        Ok(Self {
            http,
            credentials_file,
            tokens,
            hosts,
            throttles: Mutex::default(),
            contents: ContentCache::default(),
            sessions: Sessions::default(),
            timeout,
            limit,
            clock,
        })
    }

    /// Returns the base URL of the registry `HOST[:PORT]`, if the host policy allows it.
    pub(crate) fn base(&self, registry: &str, stage: Stage) -> Result<Url, RegistryError> {
        let refused = |why| RegistryError::NotAllowed { host: registry.to_owned(), stage, why };
        let url = format!("{}://{registry}", self.hosts.scheme(registry));
        let url: Url = url.parse().map_err(|_| refused(Refusal::Form))?;
        self.hosts.check_at(&url, Stage::Manifest).map_err(refused)?;
        Ok(url)
    }

    /// Runs `work` with the timeout for one image.
    pub(crate) async fn timed<T>(
        &self,
        host: &str,
        work: impl Future<Output = Result<T, RegistryError>>,
    ) -> Result<T, RegistryError> {
        tokio::time::timeout(self.timeout, work).await.unwrap_or_else(|_| {
            Err(RegistryError::Deadline { host: host.to_owned(), seconds: self.timeout.as_secs() })
        })
    }

    /// Sends a request and reads the response. A 429, or a 503 with `Retry-After`, is an error.
    pub(crate) async fn request(
        &self,
        mut request: RegistryRequest<'_>,
    ) -> Result<Reply, RegistryError> {
        let mut redirects_left = if request.follow { MAX_REDIRECTS } else { 0 };
        loop {
            let reply = self.send_in_turn(&request).await?;
            if redirects_left == 0 || !is_redirect(reply.status) {
                return Ok(reply);
            }

            let location = reply.headers.get(header::LOCATION);
            let next = location.and_then(|location| request.url.join(location.to_str().ok()?).ok());
            let Some(next) = next else { return Ok(reply) };
            request.url = next;
            redirects_left -= 1;
        }
    }

    /// Sends a request within the host's rate limit. If the host refuses a request for tags, or any
    /// request while it is being paced, the request is repeated after a short delay.
    async fn send_in_turn(&self, request: &RegistryRequest<'_>) -> Result<Reply, RegistryError> {
        let host = host_name(&request.url);
        let stage = request.stage;
        if let Err(why) = self.hosts.check_at(&request.url, stage) {
            return Err(RegistryError::NotAllowed { host, stage, why });
        }

        let bucket = Bucket { host: host.clone(), credential_id: request.access.credential_id };
        let is_list = stage == Stage::Tags;
        let scope = match stage {
            Stage::Tags => DelayScope::Lists,
            Stage::Manifest if request.method == Method::GET => DelayScope::Pulls,
            _ => DelayScope::All,
        };
        let anonymous = request.access.credential_id.is_none();
        let mut waited = Duration::ZERO;

        loop {
            let pace = self.throttles().pace(&bucket);
            if let Some(pace) = &pace {
                pace.wait_for_turn(is_list).await;
            }
            if let Some(until) = self.throttles().closed_until(&bucket, scope, self.clock.now()) {
                return Err(RegistryError::Throttled {
                    host,
                    stage,
                    until,
                    asked: false,
                    anonymous,
                });
            }

            let reply = self.timed(&host, self.send(request, &host)).await?;
            let now = self.clock.now();
            let requested_wait = retry_after::in_headers(&reply.headers, now);
            let requested_wait = match reply.status {
                StatusCode::TOO_MANY_REQUESTS => {
                    requested_wait.or_else(|| retry_after::in_body(&reply.body, now))
                }
                StatusCode::SERVICE_UNAVAILABLE if requested_wait.is_some() => requested_wait,
                _ => {
                    if let Some(pace) = pace {
                        pace.speed_up();
                    }
                    return Ok(reply);
                }
            };

            if is_list || pace.is_some() {
                let pace = self.throttles().start_pace(&bucket);
                if waited.is_zero() {
                    pace.slow_down();
                }
                let delay = requested_wait.unwrap_or(waited + FIRST_GAP);
                waited += delay;
                if waited <= MAX_RETRY_WAIT {
                    pace.close_for(delay);
                    continue;
                }
            }

            let delayed_scope = match scope {
                // Lists often have a lower limit of their own, unless the host names a delay.
                DelayScope::Lists if requested_wait.is_none() => scope,
                DelayScope::Pulls if reply.status == StatusCode::TOO_MANY_REQUESTS => scope,
                _ => DelayScope::All,
            };
            let until = after(now, requested_wait.unwrap_or(DEFAULT_RETRY_AFTER));
            self.throttles().delay(bucket, delayed_scope, until, now);
            return Err(RegistryError::Throttled { host, stage, until, asked: true, anonymous });
        }
    }

    /// Sends one request, without checks, retries or redirects.
    async fn send(
        &self,
        request: &RegistryRequest<'_>,
        host: &str,
    ) -> Result<Reply, RegistryError> {
        let stage = request.stage;
        let response =
            self.build(request).send().await.map_err(|error| transport(host, stage, error))?;
        let (head, body) = http::Response::<reqwest::Body>::from(response).into_parts();

        // Google describes each of up to 10,000 images in one page of tags.
        let is_list = stage == Stage::Tags;
        let limit = if is_list { self.limit.saturating_mul(2) } else { self.limit };
        let encoding = head.headers.get(header::CONTENT_ENCODING);
        let is_compressed = is_list
            && encoding.is_some_and(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"gzip"));
        let body = match body::read(body, limit).await {
            Ok(body) if is_compressed => body::gunzip(&body, limit).map_err(|error| match error {
                BodyError::TooLarge => TOO_LARGE,
                BodyError::Broken(_) => "the answer cannot be decompressed",
            }),
            Ok(body) => Ok(body),
            Err(BodyError::TooLarge) => Err(TOO_LARGE),
            Err(BodyError::Broken(error)) => return Err(transport(host, stage, error)),
        };

        let host = host.to_owned();
        let body = match body {
            Err(problem) if head.status.is_success() => {
                return Err(RegistryError::Unreadable { host, stage, problem });
            }
            // The status of an error response is enough.
            body => body.unwrap_or_default(),
        };
        Ok(Reply {
            url: request.url.clone(),
            host,
            stage,
            status: head.status,
            headers: head.headers,
            body,
        })
    }

    fn build(&self, request: &RegistryRequest<'_>) -> reqwest::RequestBuilder {
        let RegistryRequest { stage, method, url, accept, access, .. } = request;
        let mut builder = self.http.request(method.clone(), url.clone());
        if !accept.is_empty() {
            builder = builder.header(header::ACCEPT, *accept);
        }
        if *stage == Stage::Tags {
            builder = builder.header(header::ACCEPT_ENCODING, "gzip");
        }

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

    fn throttles(&self) -> std::sync::MutexGuard<'_, Throttles> {
        self.throttles.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("hosts", &self.hosts).finish_non_exhaustive()
    }
}

impl Reply {
    /// Turns any status but 200 into an error.
    pub(crate) fn ok(self) -> Result<Self, RegistryError> {
        if self.status == StatusCode::OK { Ok(self) } else { Err(self.into_error()) }
    }

    /// Converts an unexpected status into an error.
    pub(crate) fn into_error(self) -> RegistryError {
        let Self { host, stage, status, .. } = self;
        let status = status.as_u16();
        match status {
            401 | 403 => RegistryError::Denied { host, stage, status },
            _ => RegistryError::Upstream { host, stage, status },
        }
    }

    pub(crate) fn unreadable(self, problem: &'static str) -> RegistryError {
        RegistryError::Unreadable { host: self.host, stage: self.stage, problem }
    }
}

/// Formats `HOST[:PORT]`, for messages and as the key of a rate limit.
pub(crate) fn host_name(url: &Url) -> String {
    match host_and_port(url) {
        Some((host, port)) if url.port().is_some() => format!("{host}:{port}"),
        Some((host, _)) => host,
        None => String::new(),
    }
}

fn is_redirect(status: StatusCode) -> bool {
    matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308)
}

/// Converts a reqwest error. If the resolver refused an address, that refusal is among its sources.
fn transport(host: &str, stage: Stage, error: reqwest::Error) -> RegistryError {
    let host = host.to_owned();
    let mut cause = std::error::Error::source(&error);
    while let Some(inner) = cause {
        if let Some(why) = inner.downcast_ref::<Refusal>() {
            return RegistryError::NotAllowed { host, stage, why: why.clone() };
        }
        cause = inner.source();
    }
    RegistryError::Transport { host, stage, source: error.without_url() }
}
