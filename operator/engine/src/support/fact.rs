//! The result of a read that may have failed.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A value with the time at which it was read, or the reason why the read failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fact<T> {
    Known {
        value: T,
        read: Timestamp,
    },
    /// The read failed. This never means that the object is absent.
    Unknown {
        /// A human-readable reason.
        #[serde(rename = "why")]
        reason: String,
        read: Timestamp,
    },
}

impl<T> Fact<T> {
    pub fn known(value: T, read: Timestamp) -> Self {
        Self::Known { value, read }
    }

    pub fn value(&self) -> Option<&T> {
        match self {
            Self::Known { value, .. } => Some(value),
            Self::Unknown { .. } => None,
        }
    }

    /// When the read succeeded or failed.
    pub fn read_time(&self) -> Timestamp {
        match self {
            Self::Known { read, .. } | Self::Unknown { read, .. } => *read,
        }
    }

    /// Returns the value, or the reason why it is unknown.
    pub fn get(&self) -> Result<&T, &str> {
        match self {
            Self::Known { value, .. } => Ok(value),
            Self::Unknown { reason, .. } => Err(reason),
        }
    }
}
