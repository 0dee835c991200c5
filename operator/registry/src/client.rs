//! The client for all registries, and its settings.

use std::{
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_clock::Clock;
use futures::future::BoxFuture;
use reqwest::Url;
use tower::util::MapFutureLayer;

use super::{
    AllowedHost, CloudIdentity, DnsLookup, HostPolicy, HostRefusal, Patience, RegistryError,
    RequestKind,
    cache::ContentCache,
    identity::CloudTokens,
    login_check::LoginChecks,
    places::{IDLE_PER_HOST, Places},
    resolver::checked_client_builder,
    sessions::Sessions,
    throttles::Throttles,
};
use crate::support::egress::{self, Proxy};

#[derive(Debug, Clone)]
pub struct RegistrySettings {
    pub hosts: HostPolicy,
    /// CA certificates to trust in addition to the system's.
    pub ca: Vec<rustls::pki_types::CertificateDer<'static>>,
    /// The timeout for all requests about one image together.
    pub timeout: Duration,
    /// The size limit of a response, in bytes. A page of tags may have twice as many.
    pub size_limit: usize,
    /// Resolves host names.
    pub lookup: DnsLookup,
    pub clock: Clock,
    /// The proxy for all requests. It resolves names itself, so `hosts` must be
    /// [closed](HostPolicy::closed) unless the user trusts it with that.
    pub proxy: Option<Proxy>,
    /// The operator's own `dockerconfigjson` file.
    pub credentials_file: Option<PathBuf>,
    /// The operator's cloud identity.
    pub identity: Option<CloudIdentity>,
    /// Set if a person waits for the answers.
    pub patience: Option<Patience>,
}

impl RegistrySettings {
    /// The default settings, with this host policy.
    pub fn new(hosts: HostPolicy) -> Self {
        Self {
            hosts,
            ca: Vec::new(),
            timeout: Duration::from_secs(30),
            size_limit: 4 << 20,
            lookup: DnsLookup::system(),
            clock: Clock::system(),
            proxy: None,
            credentials_file: None,
            identity: None,
            patience: None,
        }
    }
}

/// A client for all registries.
pub struct Registry {
    pub(super) http: reqwest::Client,
    pub(super) credentials_file: Option<PathBuf>,
    pub(super) cloud_tokens: Option<CloudTokens>,
    pub(super) hosts: Arc<HostPolicy>,
    throttles: Mutex<Throttles>,
    pub(super) contents: ContentCache,
    pub(super) sessions: Sessions,
    pub(super) timeout: Duration,
    pub(super) size_limit: usize,
    pub(super) clock: Clock,
    pub(super) patience: Option<Patience>,
    /// Only a client with [`Patience`] takes them.
    pub(super) places: Arc<Places>,
    pub(super) login_checks: LoginChecks,
    pub(super) proxy: Option<Proxy>,
    /// The listed hosts that have been asked.
    used_hosts: Mutex<Vec<AllowedHost>>,
}

impl Registry {
    /// Builds the client. It ignores the proxy variables, because the addresses that a proxy
    /// resolves cannot be checked.
    ///
    /// # Errors
    /// TLS cannot be set up.
    pub fn new(settings: RegistrySettings) -> Result<Self, egress::SetupError> {
        let cloud_tokens = match &settings.identity {
            Some(identity) => Some(CloudTokens::new(identity, &settings)?),
            None => None,
        };

        let hosts = Arc::new(settings.hosts);
        let proxy = settings.proxy.as_ref();
        let places = Arc::new(Places::default());
        let counted = places.clone();
        let count_handshakes = MapFutureLayer::new(move |connecting: BoxFuture<'static, _>| {
            let handshake = counted.begin_handshake();
            async move {
                let _handshake = handshake;
                connecting.await
            }
        });
        let http = checked_client_builder(hosts.clone(), settings.lookup, &settings.ca, proxy)?
            .pool_max_idle_per_host(IDLE_PER_HOST)
            .connector_layer(count_handshakes)
            .build()?;

        Ok(Self {
            http,
            credentials_file: settings.credentials_file,
            cloud_tokens,
            hosts,
            throttles: Mutex::default(),
            contents: ContentCache::default(),
            sessions: Sessions::default(),
            timeout: settings.timeout,
            size_limit: settings.size_limit,
            clock: settings.clock,
            patience: settings.patience,
            places,
            login_checks: LoginChecks::default(),
            proxy: settings.proxy,
            used_hosts: Mutex::default(),
        })
    }

    /// Returns those of the policy's listed hosts that the requests so far have gone to.
    pub fn used_hosts(&self) -> Vec<AllowedHost> {
        self.used_hosts.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn record_use(&self, url: &Url) {
        let Some(listed) = self.hosts.find_listed(url) else { return };
        let mut used = self.used_hosts.lock().unwrap_or_else(PoisonError::into_inner);
        if !used.contains(listed) {
            used.push(listed.clone());
        }
    }

    /// Returns the base URL of the registry `HOST[:PORT]`, if the host policy allows it. `kind` is
    /// only for the error: the URL must be allowed as a registry's, whatever it is needed for.
    pub(super) fn base_url(&self, registry: &str, kind: RequestKind) -> Result<Url, RegistryError> {
        let not_allowed =
            |refusal| RegistryError::NotAllowed { host: registry.to_owned(), kind, refusal };

        let url = format!("{}://{registry}", self.hosts.scheme(registry));
        let url: Url = url.parse().map_err(|_| not_allowed(HostRefusal::InvalidUrl))?;
        self.hosts.check_registry_request(&url, RequestKind::Manifest).map_err(not_allowed)?;
        Ok(url)
    }

    /// Runs `work` with the timeout for one image.
    pub(super) async fn with_timeout<T>(
        &self,
        host: &str,
        work: impl Future<Output = Result<T, RegistryError>>,
    ) -> Result<T, RegistryError> {
        self.within_unless_patient(self.timeout, host, work).await
    }

    /// With [`Patience`], only each request has a timeout, because the wait for a rate limit may be
    /// longer.
    pub(super) fn within_unless_patient<T>(
        &self,
        timeout: Duration,
        host: &str,
        work: impl Future<Output = Result<T, RegistryError>>,
    ) -> impl Future<Output = Result<T, RegistryError>> {
        within(if self.patience.is_some() { Duration::MAX } else { timeout }, host, work)
    }

    pub(super) fn throttles(&self) -> MutexGuard<'_, Throttles> {
        self.throttles.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn within<T>(
    timeout: Duration,
    host: &str,
    work: impl Future<Output = Result<T, RegistryError>>,
) -> Result<T, RegistryError> {
    match tokio::time::timeout(timeout, work).await {
        Ok(result) => result,
        Err(_) => Err(RegistryError::deadline(host, timeout)),
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("hosts", &self.hosts).finish_non_exhaustive()
    }
}
