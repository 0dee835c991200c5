//! The checks and the certificates that all of the operator's HTTP clients share.

use std::{net::IpAddr, path::Path};

use belay_adapters::{
    egress::{self, Proxy},
    registry::HostPolicy,
};
use reqwest::Url;
use rustls::pki_types::CertificateDer;

use super::ConfigError;

/// Whether a token may be sent to this URL. Without TLS, the host must be this machine, or one that
/// `--allow-host` names.
pub(super) fn may_send_token(url: &Url, hosts: &HostPolicy) -> bool {
    url.scheme() == "https" || is_loopback(url) || hosts.check(url).is_ok()
}

/// Builds a client that also trusts the certificates `ca`. Errors name the `server`.
pub(super) fn build_http_client(
    server: &'static str,
    ca: &[CertificateDer<'static>],
    proxy: Option<&Proxy>,
) -> Result<reqwest::Client, ConfigError> {
    let builder = egress::builder(ca, proxy).map_err(|error| ConfigError::tls(server, error))?;
    builder.build().map_err(|error| ConfigError::tls(server, error))
}

/// Whether the URL points to this machine.
fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let address = ipv6.unwrap_or(host).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Reads the certificates in a PEM file, if one is given.
pub(super) fn read_certificates(
    option: &'static str,
    file: Option<&Path>,
) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let Some(path) = file else { return Ok(Vec::new()) };
    belay_connect::file::read_certificates(path).map_err(|source| ConfigError::Certificates {
        option,
        path: path.to_owned(),
        source,
    })
}
