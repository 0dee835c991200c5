//! The configuration of Argo Rollouts and Argo CD.

use belay_adapters::{
    argocd::ArgoCd,
    egress::{self, Proxy},
    registry::HostPolicy,
};

use super::{
    ConfigError,
    forge::{certificates, is_loopback},
};
use crate::cli::Run;

#[derive(Debug, Clone, Default)]
pub struct AnalysisConfig {
    /// The instance id of the Argo Rollouts controller.
    pub instance_id: Option<String>,
}

/// Builds the client of Argo CD, if one is configured.
pub(super) fn argocd(
    run: &Run,
    hosts: &HostPolicy,
    proxy: Option<&Proxy>,
) -> Result<Option<ArgoCd>, ConfigError> {
    let (Some(url), Some(token_file)) = (&run.argocd_url, run.argocd_token_file.clone()) else {
        return Ok(None);
    };
    if url.scheme() != "https" && !is_loopback(url) && hosts.check(url).is_err() {
        return Err(ConfigError::PlainArgoCd);
    }

    let tls_error = |source| ConfigError::Tls { what: "Argo CD", source };
    let ca = certificates("--argocd-ca-file", run.argocd_ca_file.as_deref())?;
    let http = egress::builder(&ca, proxy).map_err(|error| tls_error(error.into()))?;
    let http = http.build().map_err(|error| tls_error(error.into()))?;

    // Strip any password, because the URL appears in the status of Rollbacks.
    let url = url.origin().ascii_serialization() + url.path().trim_end_matches('/');
    Ok(Some(ArgoCd { url, token_file, http }))
}
