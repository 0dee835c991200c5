//! The egress proxy.

use belay_adapters::{credential_file, egress::Proxy};

use super::ConfigError;
use crate::cli::Run;

/// Parses the URL here, because clap's error would print a password in it.
pub(super) fn proxy(run: &Run) -> Result<Option<Proxy>, ConfigError> {
    let Some(url) = &run.proxy else { return Ok(None) };
    let url = url
        .parse::<reqwest::Url>()
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https") && !url.authority().contains('@'));
    let url = url.ok_or(ConfigError::ProxyUrl)?;
    let text =
        run.proxy_credentials_file.as_deref().map(credential_file::read_blocking).transpose();
    let text = text.map_err(|error| ConfigError::ProxyLogin(error.to_string()))?;
    let login = text.as_ref().map(|text| {
        let login = text.split_once(':');
        login.ok_or_else(|| ConfigError::ProxyLogin("expected USER:PASSWORD".to_owned()))
    });
    Ok(Some(Proxy::new(&url, &run.no_proxy, login.transpose()?)))
}
