//! Why no API server is known. Each program adds the option that helps.

use std::{error::Error, iter, path::PathBuf};

/// A configuration that leads to no API server.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// A kubeconfig, and why it cannot be read.
    #[error("read the kubeconfig {path}: {1}", path = .0.display())]
    Kubeconfig(PathBuf, String),
    /// A certificate authority, and why it cannot be read.
    #[error("read the certificate authority {path}: {1}", path = .0.display())]
    Authority(PathBuf, String),
    /// Nothing names a cluster.
    #[error(
        "no cluster is configured: there is no kubeconfig in KUBECONFIG or the home folder, and this is no pod"
    )]
    NoCluster,
    /// There are contexts, and nothing picks one.
    #[error("the kubeconfig has no current context")]
    NoCurrentContext,
    /// A name that the kubeconfig lacks.
    #[error("{kind} {name:?} does not exist in the kubeconfig, which has {known}")]
    Missing {
        /// `context`, `cluster` or `user`.
        kind: &'static str,
        /// The name.
        name: String,
        /// The names that it has.
        known: String,
    },
    /// Overrides that are malformed or contradict each other.
    #[error("{0}")]
    Usage(String),
    /// What kube does not take, and why.
    #[error("use {0}: {1}")]
    Unusable(String, String),
}

/// An error and its causes in one line. Some libraries repeat their causes; this does not.
pub fn error_chain(error: &dyn Error) -> String {
    let causes = iter::successors(error.source(), |&cause| cause.source()).map(ToString::to_string);
    causes.fold(error.to_string(), |text, cause| {
        if text.contains(&cause) { text } else { format!("{text}: {cause}") }
    })
}
