//! The configuration of the GitHub client.

use std::path::PathBuf;

use belay_adapters::{
    egress::Proxy,
    forge::{AppKey, ForgeClient, ForgeCredential, ForgeSettings},
    registry::HostPolicy,
};
use belay_api::Duration;
use belay_clock::Clock;
use reqwest::Url;

use super::{ConfigError, tls};
use crate::cli::GithubArguments;

#[derive(Debug, Clone)]
pub struct ForgeConfig {
    /// The API's base URL.
    pub base_url: Url,
    pub credential: ForgeCredential,
    /// CA certificates to trust in addition to the system's.
    pub ca_file: Option<PathBuf>,
    /// The minimum interval between two polls of a repository.
    pub poll_interval: Duration,
    /// The proxy for GitHub. Without one, the proxy environment variables apply.
    pub proxy: Option<Proxy>,
}

impl ForgeConfig {
    /// Validates the GitHub options. The proxy is not one of them, so it is left for the caller to
    /// set.
    ///
    /// # Errors
    /// Fails if a token could not be sent safely to the URL, even if no credential is configured.
    pub fn from_arguments(
        github: &GithubArguments,
        poll_interval: Duration,
        hosts: &HostPolicy,
    ) -> Result<Self, ConfigError> {
        let base_url = github.github_url.clone();
        if !tls::may_send_token(&base_url, hosts) {
            return Err(ConfigError::GithubWithoutTls { url: base_url.to_string() });
        }

        let credential = choose_credential(github);
        Ok(Self {
            base_url,
            credential,
            ca_file: github.github_ca_file.clone(),
            poll_interval,
            proxy: None,
        })
    }

    /// Builds the client. It fails if the certificates cannot be used.
    pub fn build_client(&self, clock: Clock) -> Result<ForgeClient, ConfigError> {
        let ca = tls::read_certificates("--github-ca-file", self.ca_file.as_deref())?;
        let http = tls::build_http_client("GitHub", &ca, self.proxy.as_ref())?;

        let settings = ForgeSettings::new(self.base_url.clone(), self.credential.clone(), http);
        ForgeClient::new(ForgeSettings { clock, proxy: self.proxy.clone(), ..settings })
            .map_err(|error| ConfigError::tls("GitHub", error))
    }
}

fn choose_credential(github: &GithubArguments) -> ForgeCredential {
    if let Some(app) = github.github_app_id
        && let Some(key_file) = &github.github_app_key_file
    {
        let installation = github.github_app_installation_id;
        return ForgeCredential::App(AppKey { app, installation, key_file: key_file.clone() });
    }

    match &github.github_token_file {
        Some(file) => ForgeCredential::TokenFile(file.clone()),
        None => ForgeCredential::Anonymous,
    }
}
