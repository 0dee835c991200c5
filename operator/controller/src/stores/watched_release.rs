//! A Release as the watch reads it. Its managedFields are skipped, because they cost more to parse
//! than the rest of its metadata.

use belay_api::{
    Release,
    release::{ReleaseConfig, ReleaseFields, ReleaseStatus},
};
use belay_engine::slim::without_managed_fields;
use kube::api::ObjectMeta;
use serde::Deserialize;

use super::{CachedKind, Kind, Object};

#[derive(Debug, Clone, Deserialize, kube::Resource)]
#[resource(inherit = Release)]
pub(crate) struct WatchedRelease {
    #[serde(deserialize_with = "without_managed_fields")]
    metadata: ObjectMeta,
    config: ReleaseConfig,
    status: Option<ReleaseStatus>,
}

impl CachedKind for WatchedRelease {
    const KIND: Kind = Kind::Release;
    /// Large pages, because Releases are small and many, and etcd counts all remaining objects for
    /// every page.
    const PAGE_SIZE: u32 = 250;
    /// The first list of all Releases is slow, so urgent targets are reconciled before it ends.
    const ALLOWS_EARLY_START: bool = true;
}

impl From<WatchedRelease> for Object {
    fn from(WatchedRelease { metadata, config, status }: WatchedRelease) -> Self {
        Release { metadata, spec: ReleaseFields { config }, status }.into()
    }
}
