//! A value that was read, or the reason why it is unknown.
//!
//! A user may be allowed to read a target but not its pods. The plugin then shows what it can, and
//! must not claim that there are no pods.

use crate::error::{Error, ErrorClass};

/// The reason of an [`Error`] about a kind that the API server does not serve.
pub const NOT_SERVED: &str = "NotServed";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact<T> {
    Known(T),
    /// The value was not read. That never means that it is absent.
    Unknown(UnknownReason),
}

/// Why a value is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnknownReason {
    /// It was not requested.
    NotAsked,
    /// The API server denied the request, with this message.
    Forbidden(String),
    /// The API server could not be reached, or did not respond in time.
    Unreachable(Error),
    /// The API server does not serve this kind.
    NotServed(String),
    /// It depends on another value that is unknown.
    DependencyUnknown(String),
    /// Any other error, with this message.
    Failed(String),
}

impl UnknownReason {
    /// Whether to show the reason. It is not shown if the value was not requested, or if the cause
    /// is reported elsewhere.
    pub fn should_report(&self) -> bool {
        !matches!(self, Self::NotAsked | Self::DependencyUnknown(_))
    }

    /// Returns the text to print after `unknown: `.
    pub fn describe(&self) -> &str {
        match self {
            Self::NotAsked => "it was not asked for",
            Self::Forbidden(message)
            | Self::NotServed(message)
            | Self::DependencyUnknown(message)
            | Self::Failed(message) => message,
            Self::Unreachable(error) => &error.message,
        }
    }
}

impl<T> Fact<T> {
    pub fn value(&self) -> Option<&T> {
        self.as_result().ok()
    }

    pub fn unknown_reason(&self) -> Option<&UnknownReason> {
        self.as_result().err()
    }

    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Fact<U> {
        match self {
            Self::Known(value) => Fact::Known(change(value)),
            Self::Unknown(why) => Fact::Unknown(why),
        }
    }

    pub fn as_result(&self) -> Result<&T, &UnknownReason> {
        match self {
            Self::Known(value) => Ok(value),
            Self::Unknown(why) => Err(why),
        }
    }
}

impl<T> Fact<Vec<T>> {
    /// Returns the items, or none if they are unknown.
    pub fn items(&self) -> &[T] {
        self.value().map_or(&[], Vec::as_slice)
    }
}

impl<T> Default for Fact<T> {
    fn default() -> Self {
        Self::Unknown(UnknownReason::NotAsked)
    }
}

impl<T> From<Result<T, Error>> for Fact<T> {
    fn from(result: Result<T, Error>) -> Self {
        match result {
            Ok(value) => Self::Known(value),
            Err(error) => Self::Unknown(error.into()),
        }
    }
}

impl From<Error> for UnknownReason {
    fn from(error: Error) -> Self {
        let message = error.message.clone();
        match error.class {
            ErrorClass::Forbidden => Self::Forbidden(message),
            ErrorClass::Unreachable | ErrorClass::Timeout => Self::Unreachable(error),
            ErrorClass::NotFound if error.has_reason(NOT_SERVED) => Self::NotServed(message),
            _ => Self::Failed(message),
        }
    }
}
