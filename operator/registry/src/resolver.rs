//! Resolves a name once and hands the checked addresses to the connection, so that DNS rebinding
//! cannot bypass the host policy.

use std::{
    fmt, io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use futures::future::BoxFuture;
use reqwest::{
    ClientBuilder,
    dns::{Addrs, Name, Resolve, Resolving},
};
use rustls::{ClientConfig, pki_types::CertificateDer};

use super::{HostPolicy, address::is_link_local};
use crate::support::egress::{self, Proxy};

type AddressesFuture = BoxFuture<'static, io::Result<Vec<IpAddr>>>;

/// Resolves a name to addresses. Tests supply their own.
#[derive(Clone)]
pub struct DnsLookup(Arc<dyn Fn(String) -> AddressesFuture + Send + Sync>);

impl DnsLookup {
    /// The system's resolver.
    pub fn system() -> Self {
        Self::from_fn(|name| async move {
            // The call needs a port, but only the addresses are used.
            let resolved = tokio::net::lookup_host((name, 0)).await?;
            Ok(resolved.map(|address| address.ip()).collect())
        })
    }

    pub fn from_fn<F>(lookup: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
    {
        Self(Arc::new(move |name| Box::pin(lookup(name))))
    }
}

impl fmt::Debug for DnsLookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DnsLookup")
    }
}

/// Prepares a client that connects only to addresses that `hosts` allows. It ignores the proxy
/// variables, because the addresses that a proxy resolves cannot be checked.
pub fn checked_client_builder(
    hosts: Arc<HostPolicy>,
    lookup: DnsLookup,
    ca: &[CertificateDer<'static>],
    proxy: Option<&Proxy>,
) -> Result<ClientBuilder, rustls::Error> {
    Ok(checked_builder_with_tls(hosts, lookup, egress::tls_config(ca)?, proxy))
}

/// Like [`checked_client_builder`], for clients that share their TLS setup.
pub(super) fn checked_builder_with_tls(
    hosts: Arc<HostPolicy>,
    lookup: DnsLookup,
    tls: ClientConfig,
    proxy: Option<&Proxy>,
) -> ClientBuilder {
    let mut builder = egress::builder_with_tls(tls, proxy);
    if proxy.is_none() {
        builder = builder.no_proxy();
    }

    let proxies = proxy.map(|proxy| proxy.hosts.clone()).unwrap_or_default();
    let resolver = CheckedResolver { hosts, proxies, lookup };
    builder.user_agent(egress::USER_AGENT).dns_resolver(Arc::new(resolver))
}

/// A resolver that fails if the host policy forbids an address.
struct CheckedResolver {
    hosts: Arc<HostPolicy>,
    /// The proxies' host names, which may resolve to any address.
    proxies: Vec<String>,
    lookup: DnsLookup,
}

impl Resolve for CheckedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let hosts = self.hosts.clone();
        let resolved = (self.lookup.0)(name.as_str().to_owned());
        let is_proxy = self.proxies.iter().any(|proxy| proxy == name.as_str());
        Box::pin(async move {
            let mut resolved = resolved.await?;
            // The refusal must tell of a link-local address, even if the name has others too.
            resolved.sort_by_key(|address| !is_link_local(*address));

            let mut addresses = Vec::new();
            for address in resolved {
                // One forbidden address fails the lookup, because the connector may pick any of
                // them.
                if !is_proxy {
                    hosts.check_address(name.as_str(), address)?;
                }
                // reqwest replaces the port 0 with that of the URL.
                addresses.push(SocketAddr::new(address, 0));
            }
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}
