//! One request to a registry: checked, bounded, patient, and without anybody's credential but the one
//! that is handed in.

use std::{
    collections::HashMap,
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, header};
use jiff::Timestamp;
use oci_client::secrets::RegistryAuth;
use reqwest::Url;
use tokio::sync::OnceCell;

use super::{
    HostPolicy, Identity, Lookup, Platform, Refusal, RegistryError, Stage, hosts::place,
    identity::Tokens, patience::Patience, resolver::CheckedResolver,
};
use crate::{
    body::{self, BodyError},
    clock::{Clock, after},
    egress::{self, Proxy},
    retry_after,
};

/// Redirects that are followed.
const REDIRECTS: u32 = 3;
/// The wait of a host that names none.
const PATIENCE: Duration = Duration::from_mins(1);

/// Platforms by `REGISTRY/REPOSITORY@DIGEST`. Docker Hub counts each GET of a manifest as a pull.
type PlatformCache = Mutex<HashMap<String, Arc<OnceCell<Vec<Platform>>>>>;

/// How registries are asked.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Which hosts may be asked.
    pub hosts: HostPolicy,
    /// Authorities that are trusted beside the system's.
    pub ca: Vec<rustls::pki_types::CertificateDer<'static>>,
    /// The time that all requests for one image have together.
    pub within: Duration,
    /// The most bytes of an answer that are read.
    pub limit: usize,
    /// What resolves names.
    pub lookup: Lookup,
    /// The time.
    pub clock: Clock,
    /// The proxy. With one, `hosts` must be [closed](HostPolicy::closed).
    pub proxy: Option<Proxy>,
    /// The operator's own `dockerconfigjson`.
    pub credentials_file: Option<PathBuf>,
    /// The operator's identity in its cloud.
    pub identity: Option<Identity>,
}

impl Settings {
    /// The defaults, with a policy.
    pub fn new(hosts: HostPolicy) -> Self {
        Self {
            hosts,
            ca: Vec::new(),
            within: Duration::from_secs(30),
            limit: 4 << 20,
            lookup: Lookup::system(),
            clock: Clock::machine(),
            proxy: None,
            credentials_file: None,
            identity: None,
        }
    }
}

/// Asks registries.
pub struct Registry {
    pub(super) http: reqwest::Client,
    pub(super) credentials_file: Option<PathBuf>,
    pub(super) tokens: Option<Tokens>,
    pub(super) hosts: Arc<HostPolicy>,
    patience: Mutex<Patience>,
    pub(super) platforms: PlatformCache,
    within: Duration,
    limit: usize,
    clock: Clock,
}

/// What opened a registry, for further questions about the same image.
#[derive(Clone)]
pub struct Access {
    pub(crate) auth: RegistryAuth,
    /// The only scheme, host and port that `auth` is sent to.
    pub(crate) at: Box<Url>,
    /// Whose limit a request counts against.
    pub(crate) who: Option<[u8; 32]>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Access")
    }
}

/// A request that is to be made.
pub(crate) struct Ask<'a> {
    pub(crate) stage: Stage,
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) accept: &'static str,
    pub(crate) access: &'a Access,
    /// Whether redirects are followed.
    pub(crate) follow: bool,
}

/// An answer, read to its end.
#[derive(Debug)]
pub(crate) struct Reply {
    /// Where it came from, after redirects.
    pub(crate) url: Url,
    pub(crate) host: String,
    stage: Stage,
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Registry {
    /// A client that has asked nothing yet. It ignores the proxy variables: the addresses behind a name
    /// cannot be checked there.
    ///
    /// # Errors
    /// When TLS cannot be set up.
    pub fn new(settings: Settings) -> Result<Self, egress::SetupError> {
        let tokens = settings
            .identity
            .as_ref()
            .map(|identity| Tokens::new(identity, &settings))
            .transpose()?;
        let Settings { hosts, ca, within, limit, lookup, clock, proxy, credentials_file, .. } =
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
            patience: Mutex::default(),
            platforms: Mutex::default(),
            within,
            limit,
            clock,
        })
    }

    /// The address of a registry, `HOST[:PORT]`.
    pub(crate) fn base(&self, registry: &str, stage: Stage) -> Result<Url, RegistryError> {
        let refused = |why| RegistryError::NotAllowed { host: registry.to_owned(), stage, why };
        let url = format!("{}://{registry}", self.hosts.scheme(registry));
        let url: Url = url.parse().map_err(|_| refused(Refusal::Form))?;
        self.hosts.check_at(&url, Stage::Manifest).map_err(refused)?;
        Ok(url)
    }

    /// Ends work on a registry when its time is over.
    pub(crate) async fn timed<T>(
        &self,
        host: &str,
        work: impl Future<Output = Result<T, RegistryError>>,
    ) -> Result<T, RegistryError> {
        tokio::time::timeout(self.within, work).await.unwrap_or_else(|_| {
            Err(RegistryError::Deadline { host: host.to_owned(), seconds: self.within.as_secs() })
        })
    }

    /// Sends a request and reads the answer, of which 429, and 503 with a time, are trouble.
    pub(crate) async fn ask(&self, ask: Ask<'_>) -> Result<Reply, RegistryError> {
        let Ask { stage, method, mut url, accept, access, follow } = ask;
        let who = access.who;
        for hop in 0..=REDIRECTS {
            let host = name(&url);
            if let Err(why) = self.hosts.check_at(&url, stage) {
                return Err(RegistryError::NotAllowed { host, stage, why });
            }
            let now = self.clock.now();
            if let Some(until) = self.patience().closed(&host, who, now) {
                return Err(RegistryError::Throttled { host, stage, until, asked: false });
            }
            let mut request = self.http.request(method.clone(), url.clone());
            if !accept.is_empty() {
                request = request.header(header::ACCEPT, accept);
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
            let answer = request.send().await.map_err(|error| transport(&host, stage, error))?;
            let status = answer.status();
            let next = answer
                .headers()
                .get(header::LOCATION)
                .and_then(|location| url.join(location.to_str().ok()?).ok())
                .filter(|_| follow && hop < REDIRECTS && is_redirect(status));
            if let Some(next) = next {
                url = next;
                continue;
            }
            return self.read(host, stage, who, answer).await;
        }
        // The last hop always returns.
        let (host, status) = (name(&url), StatusCode::LOOP_DETECTED.as_u16());
        Err(RegistryError::Upstream { host, stage, status })
    }

    async fn read(
        &self,
        host: String,
        stage: Stage,
        who: Option<[u8; 32]>,
        answer: reqwest::Response,
    ) -> Result<Reply, RegistryError> {
        let url = answer.url().clone();
        let answer: http::Response<reqwest::Body> = answer.into();
        let (head, body) = answer.into_parts();
        let body = match body::read(body, self.limit).await {
            Ok(body) => body,
            Err(BodyError::TooLarge) if head.status.is_success() => {
                let problem = "the answer is too large";
                return Err(RegistryError::Unreadable { host, stage, problem });
            }
            // What else a refusal says does not matter.
            Err(BodyError::TooLarge) => Bytes::new(),
            Err(BodyError::Broken(error)) => return Err(transport(&host, stage, error)),
        };
        let reply = Reply { url, host, stage, status: head.status, headers: head.headers, body };
        match self.wait(&reply) {
            Some(until) => {
                let now = self.clock.now();
                self.patience().note(&reply.host, who, until, now);
                Err(RegistryError::Throttled { host: reply.host, stage, until, asked: true })
            }
            None => Ok(reply),
        }
    }

    /// Until when an answer asks to wait.
    fn wait(&self, reply: &Reply) -> Option<Timestamp> {
        let now = self.clock.now();
        let named = retry_after::of(&reply.headers, now);
        let wait = match reply.status {
            StatusCode::TOO_MANY_REQUESTS => {
                named.or_else(|| retry_after::in_body(&reply.body, now)).unwrap_or(PATIENCE)
            }
            StatusCode::SERVICE_UNAVAILABLE => named?,
            _ => return None,
        };
        Some(after(now, wait))
    }

    fn patience(&self) -> std::sync::MutexGuard<'_, Patience> {
        self.patience.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("hosts", &self.hosts).finish_non_exhaustive()
    }
}

impl Reply {
    /// The answer, if its status is 200.
    pub(crate) fn ok(self) -> Result<Self, RegistryError> {
        if self.status == StatusCode::OK { Ok(self) } else { Err(self.trouble()) }
    }

    /// What any other status than the wanted one comes to.
    pub(crate) fn trouble(self) -> RegistryError {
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

/// Host and port for people, and for the bucket of a limit.
pub(crate) fn name(url: &Url) -> String {
    match place(url) {
        Some((host, port)) if url.port().is_some() => format!("{host}:{port}"),
        Some((host, _)) => host,
        None => String::new(),
    }
}

fn is_redirect(status: StatusCode) -> bool {
    matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308)
}

/// A refusal of the resolver's comes back inside of the transport's error.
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
