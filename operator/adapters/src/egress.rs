//! The way out of the cluster: what all HTTP clients share, and the proxy.

use std::{fmt, time::Duration};

use reqwest::{Certificate, ClientBuilder, NoProxy, Url};

/// What Belay calls itself to GitHub and registries.
pub(crate) const USER_AGENT: &str = concat!("belay/", env!("CARGO_PKG_VERSION"));

/// An HTTP proxy.
#[derive(Clone)]
pub struct Proxy {
    pub(crate) host: String,
    inner: reqwest::Proxy,
}

impl Proxy {
    /// `direct` is written as `NO_PROXY` is; `login` is a user and a password.
    pub fn new(url: &Url, direct: &[String], login: Option<(&str, &str)>) -> reqwest::Result<Self> {
        let mut inner =
            reqwest::Proxy::all(url.clone())?.no_proxy(NoProxy::from_string(&direct.join(",")));
        if let Some((user, password)) = login {
            inner = inner.basic_auth(user, password);
        }
        Ok(Self { host: url.host_str().unwrap_or_default().to_owned(), inner })
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.host)
    }
}

/// A client that follows no redirect and sends nothing twice. `ca` are trusted beside the system's. Without
/// `proxy`, the variables `HTTPS_PROXY` and `NO_PROXY` apply.
pub fn builder(ca: impl IntoIterator<Item = Certificate>, proxy: Option<&Proxy>) -> ClientBuilder {
    let builder = reqwest::Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .referer(false)
        .connect_timeout(Duration::from_secs(10))
        .tls_certs_merge(ca);
    match proxy {
        Some(proxy) => builder.proxy(proxy.inner.clone()),
        None => builder,
    }
}
