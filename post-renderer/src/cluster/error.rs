//! Errors in reading live objects, worded so that the user can act on them.

use belay_connect::{ProxyError, error_chain, helm_record::InvalidRecord};
use belay_render_rules::{FetchError, OwnershipError};
use http::StatusCode;

use crate::cluster::{Cluster, status::Status};

/// Why a response is not what was asked for, as part of a sentence.
#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidResponse {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("it is another object")]
    AnotherObject,
    #[error("it is a {0}")]
    AnotherKind(String),
    #[error("it has no {0}")]
    Missing(&'static str),
    #[error(transparent)]
    ManagedFields(#[from] OwnershipError),
    #[error("a 404 that is not the API server's: {0}")]
    ForeignNotFound(String),
    #[error(transparent)]
    Record(#[from] InvalidRecord),
}

impl Cluster {
    /// Builds an error from the rest of a sentence whose subject is the API server.
    pub(super) fn server_error(&self, predicate: &str) -> FetchError {
        FetchError::Failed(format!("{} {predicate}", self.server))
    }

    /// The error for a request that got no response. It includes all causes, because Helm shows the
    /// user nothing else.
    pub(super) fn unreachable_error(
        &self,
        error: &(dyn std::error::Error + 'static),
    ) -> FetchError {
        let why = match ProxyError::find_in(error) {
            Some(proxy) => format!("{proxy}; {}", proxy.hint),
            None => error_chain(error),
        };
        self.server_error(&format!(
            "cannot be reached: {why}; check the cluster, or add `--offline` if the output will \
             not be applied"
        ))
    }

    pub(super) fn invalid_response(&self, wanted: &str, why: &InvalidResponse) -> FetchError {
        self.server_error(&format!("gave an answer that is not {wanted}: {why}"))
    }

    /// The error for a status other than 200 or 404. `rule` is the RBAC rule to suggest on a 403.
    pub(super) fn status_error(&self, status: StatusCode, body: &[u8], rule: &str) -> FetchError {
        let message = Status::parse(body).message;
        match status.as_u16() {
            401 => self.server_error(
                "did not authenticate the request (401); check the credentials of the kubeconfig",
            ),
            403 => FetchError::Forbidden(format!("{message} (403); the rule to add: {rule}")),
            code @ 300..=399 => self.server_error(&format!(
                "redirects ({code}), which is not followed: is it an API server?"
            )),
            code => self.server_error(&format!("answered {code}: {message}")),
        }
    }
}
