//! Errors of the scripted GitHub.

use std::io;

use thiserror::Error;

/// Why the scripted GitHub could not do what a test asked.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum GitHubError {
    #[error("could not start the scripted GitHub")]
    Start(#[source] io::Error),
    #[error("could not generate the key pair of the App {slug}")]
    Key { slug: String, source: rcgen::Error },
    #[error("could not draw random bytes")]
    Random,
    #[error("there is no {kind} {name}")]
    Missing { kind: &'static str, name: String },
    #[error("there is a {kind} {name} already")]
    Exists { kind: &'static str, name: String },
    /// A value that GitHub could not have.
    #[error("{what} cannot be {value:?}: {why}")]
    Invalid { what: &'static str, value: String, why: &'static str },
    /// A webhook could not be sent.
    #[error("could not send {what} to {url}")]
    Send { what: String, url: String, source: reqwest::Error },
}

impl GitHubError {
    pub(crate) fn missing(kind: &'static str, name: impl Into<String>) -> Self {
        Self::Missing { kind, name: name.into() }
    }

    pub(crate) fn exists(kind: &'static str, name: impl Into<String>) -> Self {
        Self::Exists { kind, name: name.into() }
    }
}
