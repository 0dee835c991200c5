//! What a driver reports about a deployment.

use jiff::Timestamp;
use serde_json::Value;

use crate::{stored::journal::Journal, support::json::text};

/// The longest quotation from a server's error message.
pub(super) const MAX_DETAIL: usize = 500;

/// The state of a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeployState {
    /// It is in progress, or the server is temporarily unavailable.
    Pending,
    Succeeded,
    /// The deployment ran and failed. Another attempt may succeed.
    Failed,
    /// Somebody else deployed something different.
    Superseded,
    /// The server refused it. An outage can look the same, so only a second refusal counts.
    Refused,
    /// Nothing is in progress, and retrying would not help.
    Abandoned,
}

/// A driver's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DriverAnswer {
    pub state: DeployState,
    pub message: String,
    /// The driver's ID for the deployment.
    pub id: Option<String>,
    /// A link for the user.
    pub url: Option<String>,
    /// When the deployment ended, by the server's clock.
    pub finished: Option<Timestamp>,
    /// A journal to store before the next call.
    pub journal: Option<Journal>,
}

impl DriverAnswer {
    pub fn new(state: DeployState, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), id: None, url: None, finished: None, journal: None }
    }

    /// Classifies an HTTP error response. `operation` describes the request for the message.
    pub fn from_status(operation: &str, status: u16, body: &Value) -> Self {
        let detail = text(&body["message"]);
        let (state, advice) = match status {
            408 | 429 | 500.. => (DeployState::Pending, "; Belay tries again"),
            401 => (DeployState::Abandoned, "; renew the operator's token"),
            403 | 404 => (DeployState::Refused, "; check the permissions of the operator's token"),
            _ => (DeployState::Refused, ""),
        };
        Self::new(state, format!("{operation}: {status} {detail:.MAX_DETAIL$}{advice}"))
    }

    /// Turns an error into one that is retried.
    pub(super) fn into_retry(self) -> Self {
        match self.state {
            DeployState::Pending => self,
            _ => Self::new(DeployState::Pending, format!("{}; Belay tries again", self.message)),
        }
    }
}
