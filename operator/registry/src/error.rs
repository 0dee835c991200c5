//! Errors of requests to a registry.

use std::{fmt, time::Duration};

use jiff::Timestamp;

use super::{HostRefusal, pull_secret::SecretProblem};

/// What a request asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    Token,
    Manifest,
    /// The image's configuration.
    Blob,
    Tags,
}

impl fmt::Display for RequestKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Token => "a token",
            Self::Manifest => "the manifest",
            Self::Blob => "the image's configuration",
            Self::Tags => "the tags",
        })
    }
}

/// A failed request. None of the variants means that the image is missing, and none quotes a
/// response.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// The host asked for no more requests before `until`.
    #[error("ask {host} for {kind}: rate limited until {until}")]
    Throttled {
        host: String,
        kind: RequestKind,
        until: Timestamp,
        /// Whether a request was sent. None is sent while an earlier delay lasts.
        was_sent: bool,
        /// Whether the limit is that of the operator's address, which others may use up.
        is_anonymous: bool,
    },
    /// The registry rejected the credential, or anonymous access.
    #[error("ask {host} for {kind}: it answered {status}")]
    Denied { host: String, kind: RequestKind, status: u16 },
    /// The registry's token realm belongs to someone else. Nothing was sent to it.
    #[error(
        "fetch a token for {host} at {realm}: that host does not belong to the registry; to send \
         the pull secret there, add {realm} to allowHosts"
    )]
    RealmRefused {
        host: String,
        /// The realm's host and port.
        realm: String,
    },
    /// The host policy forbids the request. Nothing was sent.
    #[error("ask {host} for {kind}")]
    NotAllowed {
        host: String,
        kind: RequestKind,
        #[source]
        refusal: HostRefusal,
    },
    /// Any other HTTP status.
    #[error("ask {host} for {kind}: it answered {status}")]
    Upstream { host: String, kind: RequestKind, status: u16 },
    /// The connection failed, or ended in the middle of the response.
    #[error("ask {host} for {kind}")]
    Transport {
        host: String,
        kind: RequestKind,
        #[source]
        source: reqwest::Error,
    },
    /// The proxy has refused its password, in this request or in an earlier one.
    #[error(transparent)]
    ProxyRefusedPassword(#[from] crate::support::egress::RefusedPassword),
    /// The responses did not arrive in time.
    #[error("ask {host}: no whole answer within {seconds} s")]
    Deadline {
        host: String,
        /// The timeout for all requests together.
        seconds: u64,
    },
    /// The response is too large or malformed.
    #[error("ask {host} for {kind}: {problem}")]
    Unreadable { host: String, kind: RequestKind, problem: ResponseProblem },
}

/// Why a registry's response cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ResponseProblem {
    /// The response exceeds the size limit. Unlike the other problems, this one may go away.
    #[error("the answer is too large")]
    TooLarge,
    #[error("the answer cannot be decompressed")]
    BrokenCompression,

    #[error("its challenge has no valid token realm")]
    InvalidRealm,
    #[error("the answer holds no token")]
    NoToken,

    /// The digest that the registry reports differs from the one in the image's reference.
    #[error("the answer has another digest than was asked for")]
    OtherDigest,
    /// The hash of the body differs from the digest by which it was requested.
    #[error("the answer does not match its digest")]
    CorruptContent,
    #[error("the answer is not a manifest")]
    NotAManifest,
    #[error("the manifest names no configuration")]
    NoConfiguration,
    #[error("the answer names no platform")]
    NoPlatform,

    #[error("the answer is not a list of tags")]
    NotATagList,
    #[error("its Link header cannot be read, so the list may be incomplete")]
    MalformedLink,
    #[error("its Link header leads to another host, so the list is incomplete")]
    LinkToOtherHost,
    #[error("its pages lead in a circle, so the list is incomplete")]
    PagesInCircle,
    #[error("it has no way to ask for a second page")]
    NoSecondPage,
    #[error("the list is longer than 1,000 pages or 32 MiB")]
    ListTooLong,
    #[error(
        "Google cuts a list at 10,000 images or tags, so it may be incomplete; delete old images"
    )]
    ListCutByGoogle,
}

impl RegistryError {
    pub(super) fn deadline(host: &str, timeout: Duration) -> Self {
        Self::Deadline { host: host.to_owned(), seconds: timeout.as_secs() }
    }

    /// Whether Belay will never get this content, as when a proxy does not permit the host that
    /// stores it. Callers then treat an image's date or labels as absent. If they waited for them,
    /// such a registry would never allow an update.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Denied { .. } | Self::RealmRefused { .. } | Self::NotAllowed { .. } => true,
            Self::Upstream { status, .. } => *status == 404,
            Self::Unreadable { problem, .. } => *problem != ResponseProblem::TooLarge,
            Self::Throttled { .. }
            | Self::Transport { .. }
            | Self::ProxyRefusedPassword(_)
            | Self::Deadline { .. } => false,
        }
    }
}

/// Takes the place of a Secret's name in messages: "the pull secret of the operator".
pub(super) const OPERATORS_SECRET: &str = "of the operator (registry.credentials)";

/// Why one of the operator's own credentials is unavailable.
#[derive(Debug, thiserror::Error)]
pub enum OperatorCredentialError {
    #[error("read the pull secret {OPERATORS_SECRET}: {0}")]
    UnreadableFile(std::io::Error),
    #[error("read the pull secret {OPERATORS_SECRET}: {0}")]
    MalformedFile(SecretProblem),
    #[error("the operator's cloud identity (registry.identity) gets no token: {0}")]
    NoCloudToken(String),
}
