//! The configuration of the GitHub client.

use std::{
    fs,
    path::{Path, PathBuf},
};

use belay_adapters::{
    Clock,
    egress::{self, Proxy},
    forge::{AppKey, Client, Credential, Settings},
    registry::HostPolicy,
};
use belay_api::Duration;
use reqwest::Url;
use rustls::pki_types::{CertificateDer, pem::PemObject as _};

use super::ConfigError;
use crate::cli::GithubArguments;

#[derive(Debug, Clone)]
pub struct ForgeConfig {
    /// The API's base URL.
    pub base: Url,
    pub credential: Credential,
    /// CA certificates to trust in addition to the system's.
    pub ca_file: Option<PathBuf>,
    /// The minimum interval between two polls of a repository.
    pub interval: Duration,
    /// If not set, the proxy environment variables apply.
    pub proxy: Option<Proxy>,
}

impl ForgeConfig {
    /// Validates the GitHub options.
    ///
    /// # Errors
    /// [`ConfigError::PlainForge`] if the URL has no TLS, is not loopback, and is not allowed by
    /// `hosts`.
    pub fn of(
        github: &GithubArguments,
        interval: Duration,
        hosts: &HostPolicy,
    ) -> Result<Self, ConfigError> {
        let base = github.github_url.clone();
        if base.scheme() != "https" && !is_loopback(&base) && hosts.check(&base).is_err() {
            return Err(ConfigError::PlainForge { url: base.to_string() });
        }

        let credential = credential(github);
        Ok(Self { base, credential, ca_file: github.github_ca_file.clone(), interval, proxy: None })
    }

    /// Builds the client. It fails if the certificates cannot be used.
    pub fn client(&self, clock: Clock) -> Result<Client, ConfigError> {
        let tls_error = |source| ConfigError::Tls { what: "GitHub", source };
        let ca = certificates("--github-ca-file", self.ca_file.as_deref())?;
        let http =
            egress::builder(&ca, self.proxy.as_ref()).map_err(|error| tls_error(error.into()))?;
        let http = http.build().map_err(|error| tls_error(error.into()))?;

        let settings = Settings::new(self.base.clone(), self.credential.clone(), http);
        Client::new(Settings { clock, ..settings }).map_err(|error| tls_error(error.into()))
    }
}

fn credential(github: &GithubArguments) -> Credential {
    if let Some(app) = github.github_app_id
        && let Some(key_file) = &github.github_app_key_file
    {
        let installation = github.github_app_installation_id;
        return Credential::App(AppKey { app, installation, key_file: key_file.clone() });
    }

    match &github.github_token_file {
        Some(file) => Credential::TokenFile(file.clone()),
        None => Credential::Anonymous,
    }
}

/// Whether the URL points to this machine.
pub(super) fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let address = ipv6.unwrap_or(host).parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Reads the certificates in a PEM file, if one is given.
pub(super) fn certificates(
    option: &'static str,
    file: Option<&Path>,
) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let Some(path) = file else { return Ok(Vec::new()) };
    let path = path.to_owned();
    let pem = match fs::read(&path) {
        Ok(pem) => pem,
        Err(source) => return Err(ConfigError::Certificates { option, path, source }),
    };

    match CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        // The usual cause is that the wrong key of a Secret was mounted, so the error must not
        // quote the file.
        Ok(_) | Err(_) => Err(ConfigError::NoCertificate { option, path }),
    }
}
