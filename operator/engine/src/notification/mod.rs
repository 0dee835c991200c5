//! Notifications: which writes are news, which news goes first, and how a message reads.

mod backlog;
mod message;
pub mod news;

use jiff::Timestamp;
use serde::Serialize;

pub use self::{backlog::Backlog, message::Message};

/// Something that happened to a target. Receivers parse these fields, so they may only be added to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Event {
    #[serde(rename = "type")]
    pub kind: Kind,
    pub timestamp: Timestamp,
    pub namespace: String,
    pub target: String,
    /// The version that the update or rollback left. For a stall, the one that runs.
    pub from: Option<String>,
    /// The version that it went to. For a stall, the one that should run.
    pub to: Option<String>,
    /// The reason of the condition that changed.
    pub reason: String,
    pub cause: Option<String>,
    /// The command to run next, quoted for a shell.
    pub next: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Kind {
    #[serde(rename = "release.failed")]
    Failed,
    #[serde(rename = "release.blocked")]
    Blocked,
    #[serde(rename = "rollback.succeeded")]
    RolledBack,
    #[serde(rename = "rollback.failed")]
    RollbackFailed,
    #[serde(rename = "target.stalled")]
    Stalled,
    #[serde(rename = "target.unavailable")]
    Unavailable,
    #[serde(rename = "release.succeeded")]
    Succeeded,
}

impl Event {
    /// Successes are sent and shown after problems, and dropped before them.
    fn is_success(&self) -> bool {
        self.kind == Kind::Succeeded
    }

    #[cfg(test)]
    fn example(kind: Kind, target: &str) -> Self {
        Self {
            kind,
            timestamp: Timestamp::UNIX_EPOCH,
            namespace: "shop".to_owned(),
            target: target.to_owned(),
            from: Some("v1.0.0".to_owned()),
            to: Some("v1.1.0".to_owned()),
            reason: "Reason".to_owned(),
            cause: None,
            next: format!("kubectl release why {target} -n shop"),
        }
    }
}
