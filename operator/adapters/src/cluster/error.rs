//! The error of a request to the API server, and its retry class.

use std::{fmt::Display, time::Duration};

use belay_connect::not_found::Missing;
use jiff::Timestamp;
use kube::core::Status;

/// The retry class of an error. It alone decides whether and when a reconcile is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// The object changed after it was read. Read it again.
    Conflict,
    /// The API server asked for a delay.
    Throttled { until: Timestamp },
    /// The same request may succeed later. The failed one may or may not have been committed.
    Transient,
    /// The operator lacks a permission.
    Denied,
    /// The API server rejects the object.
    Invalid,
    /// The namespace is deleted or terminating, so nothing can be written to it.
    Gone,
    /// The request could not be built from the plan, or the response could not be parsed.
    Bug,
}

/// A failed request. The message names the operation and the object, and the source is the cause.
#[derive(Debug, thiserror::Error)]
#[error("{operation}")]
pub struct RequestError {
    operation: String,
    class: ErrorClass,
    /// What the API server has said does not exist.
    missing: Option<Missing>,
    #[source]
    cause: Cause,
}

impl RequestError {
    pub(super) fn new(operation: impl Into<String>, class: ErrorClass, cause: Cause) -> Self {
        Self { operation: operation.into(), class, missing: None, cause }
    }

    /// The error of a request that could not be built.
    pub(super) fn unsendable(operation: &str, reason: impl Display) -> Self {
        Self::new(operation, ErrorClass::Bug, Cause::Unsendable(reason.to_string()))
    }

    /// The error of a write that cannot go on, because an object is not as the plan saw it.
    pub(super) fn conflict(operation: &str, reason: &str) -> Self {
        Self::new(operation, ErrorClass::Conflict, Cause::Unsendable(reason.to_owned()))
    }

    /// Reclassifies the error, for a caller who knows that the object has changed although the
    /// response does not show it.
    pub(super) fn into_conflict(self) -> Self {
        Self { class: ErrorClass::Conflict, ..self }
    }

    pub fn class(&self) -> ErrorClass {
        self.class
    }

    /// A low-cardinality label for metrics.
    pub fn category(&self) -> &'static str {
        match (&self.cause, self.class) {
            (Cause::Deadline(_), _) => "deadline",
            (Cause::Transport(_), _) => "transport",
            (Cause::Unreadable(_), _) => "unreadable",
            (_, ErrorClass::Conflict) => "conflict",
            (_, ErrorClass::Throttled { .. }) => "throttled",
            (_, ErrorClass::Transient) => "unavailable",
            (_, ErrorClass::Denied) => "denied",
            (_, ErrorClass::Invalid) => "invalid",
            (_, ErrorClass::Gone) => "gone",
            (_, ErrorClass::Bug) => "bug",
        }
    }

    /// The API server's response, if there was one.
    pub(super) fn status(&self) -> Option<&Status> {
        match &self.cause {
            Cause::Refused(status) => Some(status),
            _ => None,
        }
    }

    pub(super) fn is_bad_request(&self) -> bool {
        self.status().is_some_and(|status| status.code == 400)
    }

    /// Whether the requested object does not exist. Not every 404 says that.
    pub fn is_not_found(&self) -> bool {
        matches!(self.missing, Some(Missing::Object | Missing::Namespace))
    }

    /// Whether the cluster does not have the requested kind.
    pub(super) fn is_unserved(&self) -> bool {
        self.missing == Some(Missing::Kind)
    }

    pub(super) fn with_missing(self, missing: Option<Missing>) -> Self {
        Self { missing, ..self }
    }

    pub(super) fn is_already_exists(&self) -> bool {
        self.status().is_some_and(|status| status.reason == "AlreadyExists")
    }

    /// Whether an apply failed because its object is gone. The API server then tries to create the
    /// object, which the operator is not permitted to do.
    pub(super) fn is_denied_creation(&self) -> bool {
        self.status().is_some_and(|status| {
            status.code == 403 && status.message.contains(" cannot create resource ")
        })
    }
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Cause {
    #[error("the API server answered {}: {}", .0.code, .0.message)]
    Refused(Box<Status>),
    #[error("the request did not get through")]
    Transport(#[source] kube::Error),
    #[error("no whole answer within {} s", .0.as_secs_f32())]
    Deadline(Duration),
    /// The response is not an object of the expected kind.
    #[error("the answer cannot be read")]
    Unreadable(#[source] serde_json::Error),
    /// The request could not be built, or no longer fits the objects in the cluster.
    #[error("{0}")]
    Unsendable(String),
}
