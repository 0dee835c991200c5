//! How GitHub is asked.

use std::{fmt, time::Duration};

use super::Credential;
use crate::clock::Clock;

/// How GitHub is asked.
#[derive(Clone)]
pub struct Settings {
    /// The base of the API: `https://api.github.com`, or `https://HOST/api/v3`.
    pub base: reqwest::Url,
    /// The credential.
    pub credential: Credential,
    /// The time that one request has, to the last byte of its answer.
    pub within: Duration,
    /// The most bytes of an answer that are read.
    pub limit: usize,
    /// How many requests may be under way at a time. GitHub asks for few.
    pub at_once: usize,
    /// How many answers are remembered by their entity tag.
    pub remembered: usize,
    /// What the requests go through, see [`crate::egress`].
    pub http: reqwest::Client,
    /// The time.
    pub clock: Clock,
}

impl Settings {
    /// The defaults, for a server and a credential.
    pub fn new(base: reqwest::Url, credential: Credential, http: reqwest::Client) -> Self {
        Self {
            base,
            credential,
            within: Duration::from_secs(30),
            limit: 4 << 20,
            at_once: 4,
            remembered: 16_384,
            http,
            clock: Clock::machine(),
        }
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("base", &self.base.as_str())
            .field("credential", &self.credential)
            .finish_non_exhaustive()
    }
}
