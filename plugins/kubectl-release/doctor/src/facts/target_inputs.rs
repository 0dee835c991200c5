//! What the checks of one target have in common.

use belay_api::AnnotationPrefix;
use belay_plugin_core::facts::{
    helm::HelmReleases,
    snapshot::{Snapshot, UnknownReason},
};

use super::{
    check::Check,
    finding::{Finding, Level},
    guard::Guards,
};

/// The fix for an image that plain Helm resets.
pub(super) const USE_POST_RENDERER: &str = "run Helm with --post-renderer belay";

/// The inputs of one target's checks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TargetInputs<'a> {
    /// The target's objects, including the ReleaseTarget, the workload and Helm's records.
    pub snapshot: &'a Snapshot,
    pub prefix: &'a AnnotationPrefix,
    /// The cluster's `helmGuard` policies.
    pub guards: &'a Guards,
    pub helm_releases: &'a HelmReleases,
}

impl TargetInputs<'_> {
    /// Whether another member of its group is checked against Helm's records in its place.
    pub(super) fn is_spoken_for(&self) -> bool {
        self.snapshot.helm_records.unknown_reason() == Some(&UnknownReason::NotAsked)
    }

    pub(super) fn finding(
        &self,
        check: Check,
        level: Level,
        message: impl Into<String>,
    ) -> Finding {
        Finding::new(check, level, self.snapshot.qualified_name(), message)
    }
}
