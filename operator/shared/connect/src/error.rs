//! Errors in resolving an API server. Each program appends a hint about its own options.

use std::{error::Error, iter, path::PathBuf};

/// Why Belay cannot tell which API server to connect to, or how.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("read the kubeconfig {}: {reason}", path.display())]
    Kubeconfig { path: PathBuf, reason: String },
    #[error("read the certificate authority {}: {reason}", path.display())]
    Authority { path: PathBuf, reason: String },
    #[error(
        "no cluster is configured: there is no kubeconfig in KUBECONFIG or the home folder, and \
         this is not a pod"
    )]
    NoCluster,
    #[error("the kubeconfig has no current context")]
    NoCurrentContext,
    #[error("{kind} {name:?} does not exist in the kubeconfig, which has {known}")]
    Missing {
        /// `context`, `cluster` or `user`.
        kind: &'static str,
        name: String,
        /// The names that do exist.
        known: String,
    },
    /// The flags are malformed or contradict each other.
    #[error("{0}")]
    Usage(String),
    #[error("use {origin}: {reason}")]
    Unusable {
        /// Where the configuration comes from: a context, or the pod's service account.
        origin: String,
        reason: String,
    },
}

/// Formats an error and its causes as one line. Skips causes that the message already includes.
pub fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    for cause in iter::successors(error.source(), |&cause| cause.source()) {
        let cause = cause.to_string();
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}
