//! Settings of the GitHub client.

use std::{fmt, time::Duration};

use belay_clock::Clock;

use super::ForgeCredential;
use crate::egress::Proxy;

#[derive(Clone)]
pub struct ForgeSettings {
    /// The API's base URL: `https://api.github.com` or `https://HOST/api/v3`.
    pub base: reqwest::Url,
    pub credential: ForgeCredential,
    /// The timeout of one request, including the response body.
    pub timeout: Duration,
    /// The size limit of a response, in bytes.
    pub size_limit: usize,
    /// The maximum number of concurrent requests. GitHub asks clients to keep it low.
    pub concurrency: usize,
    /// The capacity of the ETag cache.
    pub cache_size: usize,
    /// The HTTP client, from [`crate::egress`].
    pub http: reqwest::Client,
    /// The proxy that `http` uses.
    pub proxy: Option<Proxy>,
    pub clock: Clock,
}

impl ForgeSettings {
    /// The default settings, for this server and credential.
    pub fn new(base: reqwest::Url, credential: ForgeCredential, http: reqwest::Client) -> Self {
        Self {
            base,
            credential,
            timeout: Duration::from_secs(30),
            size_limit: 4 << 20,
            concurrency: 4,
            cache_size: 16_384,
            http,
            proxy: None,
            clock: Clock::system(),
        }
    }
}

impl fmt::Debug for ForgeSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForgeSettings")
            .field("base", &self.base.as_str())
            .field("credential", &self.credential)
            .finish_non_exhaustive()
    }
}
