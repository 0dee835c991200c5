//! Reads `NO_PROXY` by the rules of Go, and so of Helm and kubectl.
//!
//! hyper has other rules. For example, it would send requests for `api.example:6443` to the proxy,
//! although `NO_PROXY` lists that host and port and kubectl connects directly.

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

use crate::uri::{PLACEHOLDER_PROXY, default_port};

/// Whether a `NO_PROXY` list matches a server by Go's rules, which include `HOST:PORT` and
/// `*.DOMAIN`.
pub fn matches_no_proxy(server: &Uri, list: &str) -> bool {
    let list = list.to_ascii_lowercase();
    let host = server.host().unwrap_or_default().to_ascii_lowercase();
    let port = server.port_u16().unwrap_or(default_port(server)).to_string();

    // In Go, `.example.com` matches only subdomains. hyper would also match `example.com` itself,
    // so the entry is dropped if the server is that domain.
    let entries: Vec<_> = list
        .split(',')
        .filter_map(|entry| host_of_entry(entry.trim(), &port))
        .filter(|entry| entry.strip_prefix('.') != Some(&host))
        .collect();

    // In Go, `*` also matches IP addresses.
    if entries.contains(&"*") {
        return true;
    }

    // hyper's matcher handles domains and address ranges. The server is on the list if the matcher
    // does not send it to the proxy.
    let matcher = Matcher::builder().all(PLACEHOLDER_PROXY).no(entries.join(",")).build();
    format!("https://{host}").parse().is_ok_and(|server| matcher.intercept(&server).is_none())
}

/// Rewrites an entry of `NO_PROXY` for hyper, which knows neither ports nor `*.DOMAIN`. Returns
/// `None` if the entry is for another port.
fn host_of_entry<'e>(entry: &'e str, server_port: &str) -> Option<&'e str> {
    let entry = if entry.starts_with("*.") { entry.trim_start_matches('*') } else { entry };

    let host = match entry.rsplit_once(':') {
        // An IPv6 address has colons of its own, and stands in brackets if a port follows.
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
            if port != server_port {
                return None;
            }
            host
        }
        _ => entry,
    };
    Some(host.trim_matches(['[', ']']))
}
