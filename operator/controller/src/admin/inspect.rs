//! What the HTTP servers ask the operator.

use serde_json::Value;

/// The operator's state, as the servers need it.
pub trait Inspect: Send + Sync {
    /// The liveness check. The error is one sentence that says why a restart is needed.
    fn alive(&self) -> Result<(), String>;

    /// The readiness check. The error is one sentence that says what the operator is waiting for.
    fn ready(&self) -> Result<(), String>;

    /// Returns a target's observed state and plan as a [`crate::replay::DebugFile`], without
    /// secrets. Returns `None` if the target is not followed, for whatever reason.
    fn debug(&self, namespace: &str, name: &str) -> Option<Value>;
}
