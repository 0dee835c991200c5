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
    content::Contents,
    error::TOO_LARGE,
    hosts::host_and_port,
    identity::Tokens,
    pace::FIRST_GAP,
    resolver::CheckedResolver,
    sessions::Sessions,
    throttles::{Scope, Throttles},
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
/// How long one request may wait in all for its repetitions.
const PATIENCE: Duration = Duration::from_secs(5);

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
    pub(super) contents: Contents,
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
    pub(crate) at: Box<Url>,
    /// The fingerprint of the credential whose rate limit applies.
    pub(crate) credential_id: Option<[u8; 32]>,
}

impl Access {
    /// For the first request, whose challenge says how to authenticate.
    pub(super) fn anonymous(base: &Url, credential: Option<&PullCredential>) -> Self {
        let credential_id = credential.map(PullCredential::fingerprint);
        Self { auth: RegistryAuth::Anonymous, at: base.clone().into(), credential_id }
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Access")
    }
}

pub(crate) struct Ask<'a> {
    pub(crate) stage: Stage,
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) accept: &'static str,
    pub(crate) access: &'a Access,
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
            contents: Contents::default(),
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
    pub(crate) async fn ask(&self, mut ask: Ask<'_>) -> Result<Reply, RegistryError> {
        let mut redirects = if ask.follow { MAX_REDIRECTS } else { 0 };
        loop {
            let reply = self.send_in_turn(&ask).await?;
            let next = (reply.headers.get(header::LOCATION))
                .and_then(|location| ask.url.join(location.to_str().ok()?).ok())
                .filter(|_| redirects > 0 && is_redirect(reply.status));
            let Some(next) = next else { return Ok(reply) };
            (ask.url, redirects) = (next, redirects - 1);
        }
    }

    /// Obeys the host's rate limit. A list, and any request to a host that lists have slowed down,
    /// is repeated after a short delay.
    async fn send_in_turn(&self, ask: &Ask<'_>) -> Result<Reply, RegistryError> {
        let (host, stage) = (name(&ask.url), ask.stage);
        if let Err(why) = self.hosts.check_at(&ask.url, stage) {
            return Err(RegistryError::NotAllowed { host, stage, why });
        }
        let (bucket, is_list) = ((host.clone(), ask.access.credential_id), stage == Stage::Tags);
        let scope = match stage {
            Stage::Tags => Scope::Lists,
            Stage::Manifest if ask.method == Method::GET => Scope::Pulls,
            _ => Scope::All,
        };
        let anonymous = ask.access.credential_id.is_none();
        let mut waited = Duration::ZERO;
        loop {
            let pace = self.throttles().pace(&bucket);
            if let Some(pace) = &pace {
                pace.turn(is_list).await;
            }
            if let Some(until) = self.throttles().closed(&bucket, scope, self.clock.now()) {
                return Err(RegistryError::Throttled {
                    host,
                    stage,
                    until,
                    asked: false,
                    anonymous,
                });
            }
            let reply = self.timed(&host, self.send(ask, &host)).await?;
            let now = self.clock.now();
            let named = retry_after::of(&reply.headers, now);
            let named = match reply.status {
                StatusCode::TOO_MANY_REQUESTS => {
                    named.or_else(|| retry_after::in_body(&reply.body, now))
                }
                StatusCode::SERVICE_UNAVAILABLE if named.is_some() => named,
                _ => {
                    pace.inspect(|pace| pace.answered());
                    return Ok(reply);
                }
            };
            if is_list || pace.is_some() {
                let pace = self.throttles().start_pace(&bucket);
                if waited.is_zero() {
                    pace.slow_down();
                }
                let delay = named.unwrap_or(waited + FIRST_GAP);
                waited += delay;
                if waited <= PATIENCE {
                    pace.close_for(delay);
                    continue;
                }
            }
            let delayed = match scope {
                // Lists often have a lower limit of their own, unless the host names a delay.
                Scope::Lists if named.is_none() => scope,
                Scope::Pulls if reply.status == StatusCode::TOO_MANY_REQUESTS => scope,
                _ => Scope::All,
            };
            let until = after(now, named.unwrap_or(DEFAULT_RETRY_AFTER));
            self.throttles().note(bucket, delayed, until, now);
            return Err(RegistryError::Throttled { host, stage, until, asked: true, anonymous });
        }
    }

    async fn send(&self, ask: &Ask<'_>, host: &str) -> Result<Reply, RegistryError> {
        let Ask { stage, method, url, accept, access, .. } = ask;
        let (stage, is_list) = (*stage, *stage == Stage::Tags);
        let mut request = self.http.request(method.clone(), url.clone());
        if !accept.is_empty() {
            request = request.header(header::ACCEPT, *accept);
        }
        if is_list {
            request = request.header(header::ACCEPT_ENCODING, "gzip");
        }
        // A redirect must not take the credential to another host, port or scheme.
        let is_its_host = url.origin() == access.at.origin();
        request = match &access.auth {
            RegistryAuth::Bearer(token) if is_its_host => request.bearer_auth(token),
            RegistryAuth::Basic(user, password) if is_its_host => {
                request.basic_auth(user, Some(password))
            }
            _ => request,
        };
        let answer = request.send().await.map_err(|error| transport(host, stage, error))?;
        let (head, body) = http::Response::<reqwest::Body>::from(answer).into_parts();
        // Google describes each of up to 10,000 images in one page.
        let limit = if is_list { self.limit.saturating_mul(2) } else { self.limit };
        let encoding = head.headers.get(header::CONTENT_ENCODING).filter(|_| is_list);
        let body = match body::read(body, limit).await {
            Ok(body) if encoding.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"gzip")) => {
                body::gunzip(&body, limit).map_err(|error| match error {
                    BodyError::TooLarge => TOO_LARGE,
                    BodyError::Broken(_) => "the answer cannot be decompressed",
                })
            }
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
            url: url.clone(),
            host,
            stage,
            status: head.status,
            headers: head.headers,
            body,
        })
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
        let (host, stage, status) = (self.host, self.stage, self.status.as_u16());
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
pub(crate) fn name(url: &Url) -> String {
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
