//! Errors of the exchange of a cloud identity for a registry's token.

use std::io;

use belay_connect::error_chain;
use jiff::Timestamp;
use tower::BoxError;

use crate::RegistryError;

/// Why no token was issued. The message includes the cause, and never quotes a token.
#[derive(Debug, thiserror::Error)]
pub(super) enum TokenError {
    #[error("the pod has no {0}; bind an identity to its ServiceAccount, then restart it")]
    NoVariable(&'static str),
    #[error("{variable} names the empty file {path}")]
    EmptyFile { variable: &'static str, path: String },
    #[error("read {path}, which {variable} names: {error}")]
    UnreadableFile { variable: &'static str, path: String, error: io::Error },
    #[error("the pod's token for {service} is not one line of text")]
    MalformedPodToken { service: &'static str },
    #[error("sign the request to {service}: {error}")]
    Signature { service: &'static str, error: BoxError },
    /// The host policy forbids the registry that would issue the token.
    #[error("{}", error_chain(.0))]
    Registry(RegistryError),
    #[error("ask {service}: {}", error_chain(.error))]
    Transport { service: String, error: reqwest::Error },
    #[error("{service} answered {status}{}", in_parentheses(.code.as_deref()))]
    Refused {
        service: String,
        status: u16,
        /// The service's name for the error, such as `AccessDenied`.
        code: Option<String>,
    },
    #[error("the answer of {service} holds no token")]
    NoToken { service: String },
    #[error("the new token lasts only until {0:.0}; check the API server's clock")]
    ExpiresTooSoon(Timestamp),
}

fn in_parentheses(code: Option<&str>) -> String {
    code.map(|code| format!(" ({code})")).unwrap_or_default()
}
