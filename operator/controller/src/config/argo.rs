//! The configuration of Argo Rollouts and Argo CD.

use belay_adapters::{argocd::ArgoCd, egress::Proxy, registry::HostPolicy};

use super::{ConfigError, tls};
use crate::cli::Run;

#[derive(Debug, Clone, Default)]
pub struct AnalysisConfig {
    /// The instance id of the Argo Rollouts controller.
    pub instance_id: Option<String>,
}

/// Builds the client of Argo CD, if one is configured.
pub(super) fn build_argocd_client(
    run: &Run,
    hosts: &HostPolicy,
    proxy: Option<&Proxy>,
) -> Result<Option<ArgoCd>, ConfigError> {
    let (Some(url), Some(token_file)) = (&run.argocd_url, run.argocd_token_file.clone()) else {
        return Ok(None);
    };
    if !tls::may_send_token(url, hosts) {
        return Err(ConfigError::ArgoCdWithoutTls);
    }

    let ca = tls::read_certificates("--argocd-ca-file", run.argocd_ca_file.as_deref())?;
    let http = tls::build_http_client("Argo CD", &ca, proxy)?;

    // Strip any password, because the URL appears in the status of Rollbacks.
    let url = url.origin().ascii_serialization() + url.path().trim_end_matches('/');
    Ok(Some(ArgoCd { url, token_file, http }))
}
