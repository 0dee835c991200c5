//! Belay's own objects as the operator reads them.
//!
//! No decision needs their `managedFields`, which cost more to parse than all the rest. Each write
//! brings the whole object back twice, in its answer and in the watch, so they are skipped.

use belay_api::{
    Release, ReleaseTarget,
    release::{ReleaseConfig, ReleaseFields, ReleaseStatus},
    target::{TargetFields, TargetStatus},
};
use belay_engine::slim::without_managed_fields;
use kube::api::ObjectMeta;
use serde::Deserialize;

/// A Release without its `managedFields`.
#[derive(Debug, Clone, Deserialize, kube::Resource)]
#[resource(inherit = Release)]
pub struct SlimRelease {
    #[serde(deserialize_with = "without_managed_fields")]
    metadata: ObjectMeta,
    config: ReleaseConfig,
    status: Option<ReleaseStatus>,
}

impl From<SlimRelease> for Release {
    fn from(SlimRelease { metadata, config, status }: SlimRelease) -> Self {
        Self { metadata, spec: ReleaseFields { config }, status }
    }
}

/// A ReleaseTarget without its `managedFields`.
#[derive(Debug, Clone, Deserialize, kube::Resource)]
#[resource(inherit = ReleaseTarget)]
pub struct SlimTarget {
    #[serde(deserialize_with = "without_managed_fields")]
    metadata: ObjectMeta,
    status: Option<TargetStatus>,
}

impl From<SlimTarget> for ReleaseTarget {
    fn from(SlimTarget { metadata, status }: SlimTarget) -> Self {
        Self { metadata, spec: TargetFields {}, status }
    }
}
