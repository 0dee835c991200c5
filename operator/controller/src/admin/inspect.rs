//! What the HTTP servers ask the operator.

use std::time::Duration;

use serde_json::Value;

/// The operator's state, as the servers need it.
pub trait Inspect: Send + Sync {
    /// Answers the liveness probe. It fails if the operator needs a restart.
    fn check_alive(&self) -> Result<(), Hung>;

    /// Answers the readiness probe.
    fn check_ready(&self) -> Result<(), NotReady>;

    /// Returns a target's observed state and plan as a [`belay_engine::replay::DebugFile`], without
    /// secrets. Returns `None` if the target is not followed, for whatever reason.
    fn debug_page(&self, namespace: &str, name: &str) -> Option<Value>;
}

/// A part of the operator has stopped making progress.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{subject} has hung for {} s; restart the operator", .duration.as_secs())]
pub struct Hung {
    /// What hangs, such as `the work loop`.
    pub subject: String,
    pub duration: Duration,
}

/// Why the operator is not ready.
#[derive(Debug, Clone, thiserror::Error)]
pub enum NotReady {
    #[error("starting")]
    Starting,
    /// The CRDs cannot be read, or do not match this version.
    #[error("{message}")]
    UnusableCrds { message: String },
    #[error("reading the Lease {name}")]
    ReadingLease { name: String },
    #[error("reading the cluster")]
    ReadingCluster,
    #[error(
        "the watch of the kind {kind} has failed for two minutes: {error}; check the operator's \
         roles, and its connection to the API server"
    )]
    WatchFails { kind: String, error: String },
    #[error("shutting down")]
    ShuttingDown,
}
