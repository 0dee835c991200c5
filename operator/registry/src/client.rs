//! The client for all registries.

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
    AllowedHost, HostPolicy, Patience, RegistryError, RegistrySettings,
    cache::ContentCache,
    identity::CloudTokens,
    login_check::LoginChecks,
    places::{BRIEF_IDLE_TIME, IDLE_PER_HOST, Places},
    resolver::checked_builder_with_tls,
    sessions::Sessions,
    throttles::Throttles,
};
use crate::support::egress::{self, Proxy};

/// A client for all registries.
pub struct Registry {
    pub(super) http: reqwest::Client,
    /// It keeps many idle connections, but only briefly. `places` says which requests use it.
    pub(super) brief_http: reqwest::Client,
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
        let hosts = Arc::new(settings.hosts.clone());
        let proxy = settings.proxy.as_ref();
        // A proxy counts the connections to all hosts together, so idle ones would be in the way.
        let has_brief_pool = proxy.is_none();
        let places = Arc::new(Places::new(has_brief_pool));
        let counted = places.clone();
        let count_handshakes = MapFutureLayer::new(move |connecting: BoxFuture<'static, _>| {
            let handshake = counted.begin_handshake();
            async move {
                let _handshake = handshake;
                connecting.await
            }
        });
        let tls = egress::tls_config(&settings.ca)?;
        let builder = || {
            checked_builder_with_tls(hosts.clone(), settings.lookup.clone(), tls.clone(), proxy)
                .connector_layer(count_handshakes.clone())
        };
        let http = builder().pool_max_idle_per_host(IDLE_PER_HOST).build()?;
        let brief_http = builder().pool_idle_timeout(BRIEF_IDLE_TIME).build()?;

        let cloud_tokens = match &settings.identity {
            Some(identity) => Some(CloudTokens::new(identity, &settings, http.clone())?),
            None => None,
        };

        Ok(Self {
            http,
            brief_http,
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
