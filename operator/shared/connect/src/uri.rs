//! Questions about the URL of an API server or a proxy.

use std::net::IpAddr;

use http::Uri;

/// A proxy for libraries that need one although no request goes through it. The domain `invalid` is
/// reserved, so this host never exists.
pub(crate) const PLACEHOLDER_PROXY: &str = "http://unset.invalid";

pub(crate) fn default_port(server: &Uri) -> u16 {
    if server.scheme_str() == Some("http") { 80 } else { 443 }
}

/// Adds the default port if the URL has none.
pub(crate) fn with_port(uri: &Uri, default: u16) -> Option<Uri> {
    if uri.port().is_some() {
        return Some(uri.clone());
    }

    let scheme = uri.scheme_str()?;
    let host = uri.host()?;
    format!("{scheme}://{host}:{default}/").parse().ok()
}

pub(crate) fn has_host(uri: &Uri) -> bool {
    uri.host().is_some_and(|host| !host.is_empty())
}

pub(crate) fn is_loopback(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
