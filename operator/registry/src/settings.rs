//! The settings of the client for registries.

use std::{path::PathBuf, time::Duration};

use belay_clock::Clock;

use super::{CloudIdentity, DnsLookup, HostPolicy, Patience};
use crate::support::egress::Proxy;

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
