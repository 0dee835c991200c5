//! Errors in resolving an API server. Each program appends a hint about its own options.

use std::{error::Error, iter, path::PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The kubeconfig's path, and why it cannot be read.
    #[error("read the kubeconfig {path}: {1}", path = .0.display())]
    Kubeconfig(PathBuf, String),
    /// The CA file's path, and why it cannot be read.
    #[error("read the certificate authority {path}: {1}", path = .0.display())]
    Authority(PathBuf, String),
    #[error(
        "no cluster is configured: there is no kubeconfig in KUBECONFIG or the home folder, and \
         this is no pod"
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
    /// The configuration that kube rejected, and the reason.
    #[error("use {0}: {1}")]
    Unusable(String, String),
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
