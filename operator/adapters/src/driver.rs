//! What the clients of the two Rollback drivers, `github` and `argocd`, have in common.

use belay_engine::driver::{DeployState, DriverAnswer};
use serde_json::Value;

/// The status and the body of a response.
pub(crate) struct JsonResponse {
    pub(crate) status: u16,
    pub(crate) body: Value,
}

impl JsonResponse {
    /// Parses a response. A body that is not JSON, such as a proxy's error page, becomes `null`.
    pub(crate) fn parse(status: u16, body: &[u8]) -> Self {
        Self { status, body: serde_json::from_slice(body).unwrap_or_default() }
    }
}

/// The answer after a temporary failure. It keeps the Rollback pending.
pub(crate) fn retry_later(reason: &str) -> DriverAnswer {
    DriverAnswer::new(DeployState::Pending, format!("{reason}; Belay tries again"))
}
