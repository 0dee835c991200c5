//! Errors of requests to GitHub.

use std::{path::PathBuf, time::Duration};

/// A request that got no usable response. An error status is a
/// [`ForgeResponse`](super::ForgeResponse) instead.
#[derive(Debug, thiserror::Error)]
pub enum ForgeError {
    /// The token or key file cannot be read. No request is sent without it.
    #[error("read GitHub's credential from {path:?}")]
    Credential { path: PathBuf, source: std::io::Error },
    /// The file does not contain a token or a key.
    #[error("use the content of {path:?} as GitHub's credential: {problem}")]
    MalformedCredential {
        path: PathBuf,
        /// Never contains the file's content.
        problem: &'static str,
    },
    /// The connection failed, or ended in the middle of the response.
    #[error("ask GitHub for {path}")]
    Transport { path: String, source: Box<dyn std::error::Error + Send + Sync> },
    /// The response did not arrive in time.
    #[error("ask GitHub for {path}: no whole answer within {} s", timeout.as_secs())]
    Deadline { path: String, timeout: Duration },
    /// The response exceeds the size limit. The rest was not read.
    #[error("read GitHub's answer for {path}: it has more than {limit} bytes")]
    TooLarge { path: String, limit: usize },
    /// The response is not JSON, or does not have the documented shape.
    #[error("read GitHub's answer for {path}: {problem}")]
    Unreadable {
        path: String,
        /// Never contains text from the response.
        problem: &'static str,
    },
}

impl ForgeError {
    /// A low-cardinality label for metrics.
    pub fn category(&self) -> &'static str {
        match self {
            Self::Credential { .. } | Self::MalformedCredential { .. } => "credential",
            Self::Transport { .. } => "transport",
            Self::Deadline { .. } => "deadline",
            Self::TooLarge { .. } => "too-large",
            Self::Unreadable { .. } => "unreadable",
        }
    }
}
