//! The configuration of the registry client.

use std::{collections::BTreeMap, path::PathBuf};

use belay_adapters::{
    egress::Proxy,
    registry::{Cloud, CloudIdentity, HostPolicy, Image, Registry, RegistrySettings},
};
use belay_clock::Clock;

use super::{ConfigError, tls::read_certificates};
use crate::cli::{IdentityKind, RegistryMirror, Run};

#[derive(Debug, Clone, Default)]
pub struct RegistryConfig {
    /// CA certificates to trust in addition to the system's.
    pub ca_file: Option<PathBuf>,
    /// The mirror of each registry, keyed by [`Image::registry`]. Mirrors are used only for checks,
    /// and never appear in applied images.
    pub mirrors: BTreeMap<String, String>,
    /// Whether the pull secrets of pods and ServiceAccounts may be read.
    pub read_pull_secrets: bool,
    /// Whether images are checked for the platforms of the cluster's nodes.
    pub check_platforms: bool,
    pub hosts: HostPolicy,
    pub proxy: Option<Proxy>,
    /// The operator's own `dockerconfigjson` file.
    pub credentials_file: Option<PathBuf>,
    /// The operator's cloud identity.
    pub identity: Option<CloudIdentity>,
}

impl RegistryConfig {
    pub(super) fn from_arguments(run: &Run, proxy: Option<Proxy>) -> Result<Self, ConfigError> {
        let mirrors = mirrors_by_registry(run)?;

        let cloud = match run.registry_identity {
            IdentityKind::None => None,
            IdentityKind::Aws => Some(Cloud::Aws),
            IdentityKind::Google => Some(Cloud::Google),
            IdentityKind::Azure => Some(Cloud::Azure),
        };
        let identity = cloud
            .map(|cloud| CloudIdentity { cloud, environment: belay_connect::read_environment() });

        Ok(Self {
            ca_file: run.registry_ca_file.clone(),
            mirrors,
            read_pull_secrets: run.read_pull_secrets,
            check_platforms: run.check_platforms,
            hosts: host_policy(run)?,
            proxy,
            credentials_file: run.registry_credentials_file.clone(),
            identity,
        })
    }

    /// Returns the image to check: the one on the mirror, if its registry has one.
    pub fn mirrored(&self, image: &Image) -> Image {
        match self.mirrors.get(image.registry()) {
            Some(mirror) => image.on_mirror(mirror),
            None => image.clone(),
        }
    }

    /// Builds the client. It fails if the certificates cannot be used.
    pub fn build_client(&self, clock: Clock) -> Result<Registry, ConfigError> {
        let ca = read_certificates("--registry-ca-file", self.ca_file.as_deref())?;
        let Self { hosts, proxy, credentials_file, identity, .. } = self.clone();
        let settings = RegistrySettings {
            ca,
            clock,
            proxy,
            credentials_file,
            identity,
            ..RegistrySettings::new(hosts)
        };
        Registry::new(settings).map_err(|error| ConfigError::tls("registries", error))
    }
}

/// Returns the mirror of each registry. It fails if a registry has two different ones.
fn mirrors_by_registry(run: &Run) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut mirrors = BTreeMap::new();
    for RegistryMirror { registry, mirror } in &run.registry_mirror {
        if let Some(first) = mirrors.insert(registry.clone(), mirror.clone())
            && first != *mirror
        {
            return Err(ConfigError::TwoMirrors {
                registry: registry.clone(),
                first,
                second: mirror.clone(),
            });
        }
    }
    Ok(mirrors)
}

/// Decides which hosts the registry client may contact. A registry that the administrator gives
/// credentials for is trusted, so it may have a private address, as it does behind a private
/// endpoint.
fn host_policy(run: &Run) -> Result<HostPolicy, ConfigError> {
    let trusted = run.registry_credentials_for.iter().map(|rule| rule.images.registry.as_str());
    let trusted_hosts = trusted.clone().filter_map(|host| host.parse().ok());
    let mut hosts = HostPolicy::new(run.allow_host.iter().cloned().chain(trusted_hosts));

    let mirrors = run.registry_mirror.iter().filter_map(|rule| rule.mirror.split('/').next());
    let allowed = run.allow_registry.iter().map(|rule| rule.registry.as_str());
    let registries: Vec<_> =
        allowed.chain(mirrors).chain(trusted).filter_map(|host| host.parse().ok()).collect();

    // A proxy resolves names itself, so Belay cannot check their addresses. It therefore contacts
    // only the hosts that the options name.
    if run.proxy.is_some() {
        let names_no_host = registries.is_empty() && hosts == HostPolicy::default();
        if names_no_host {
            return Err(ConfigError::ProxyWithoutHosts);
        }
        hosts = hosts.closed(registries.clone());
    }

    // A host that is allowed only for notifications must not be contacted for a registry. A
    // tenant's registry could name it as its token server, and read the response.
    let url_files = run.notify_dir.iter().map(|folder| folder.join("url"));
    Ok(hosts.without_webhooks(url_files.collect(), registries))
}
