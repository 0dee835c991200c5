//! The egress proxy.

use belay_adapters::{
    credential_file,
    egress::{Proxy, ProxyLogin},
};

use super::ConfigError;
use crate::cli::Run;

/// Builds the proxy, if one is configured. The URL is parsed here and not by clap, whose error
/// would print a password in it.
pub(super) fn build_proxy(run: &Run) -> Result<Option<Proxy>, ConfigError> {
    let Some(url) = &run.proxy else { return Ok(None) };
    let url: reqwest::Url = url.parse().map_err(|_| ConfigError::ProxyUrl)?;
    if !matches!(url.scheme(), "http" | "https") || url.authority().contains('@') {
        return Err(ConfigError::ProxyUrl);
    }

    let Some(file) = &run.proxy_credentials_file else {
        return Ok(Some(Proxy::new(&url, &run.no_proxy, None)));
    };
    let text = credential_file::read_blocking(file).map_err(ConfigError::UnreadableProxyLogin)?;
    let login = ProxyLogin::parse(&text).ok_or(ConfigError::MalformedProxyLogin)?;
    Ok(Some(Proxy::new(&url, &run.no_proxy, Some(login))))
}
