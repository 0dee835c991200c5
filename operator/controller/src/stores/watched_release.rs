//! A Release as the watch reads it. Its managedFields are skipped, because they cost more to parse
//! than the rest of its metadata.

use std::sync::Arc;

use belay_api::{
    Release,
    release::{ReleaseConfig, ReleaseFields, ReleaseStatus},
};
use belay_engine::{group::Group, slim::without_managed_fields};
use kube::api::ObjectMeta;
use serde::Deserialize;

use super::{CachedKind, Stores};
use crate::key::{Key, NamespacedName, TargetId};

#[derive(Debug, Clone, Deserialize, kube::Resource)]
#[resource(inherit = Release)]
pub(crate) struct WatchedRelease {
    #[serde(deserialize_with = "without_managed_fields")]
    metadata: ObjectMeta,
    config: ReleaseConfig,
    status: Option<ReleaseStatus>,
}

impl CachedKind for WatchedRelease {
    /// Large pages, because Releases are small and many, and etcd counts all remaining objects for
    /// every page.
    const PAGE_SIZE: u32 = 250;
    /// The first list of all Releases is slow, so urgent targets are reconciled before it ends.
    const ALLOWS_EARLY_START: bool = true;

    fn put(self, stores: &Stores) {
        let Some(target) = stores.put_release(self.into()) else { return };
        // During the first list, the target is queued once at its end, and not for each Release.
        if !stores.requeue_when_listed(&Key::Target(target.clone())) {
            stores.on_target_change(Some(target));
        }
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        Release::remove(stores, id);
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        Release::names(stores)
    }

    fn on_list_end(stores: &Stores) {
        stores.finish_release_list();
    }
}

impl From<WatchedRelease> for Release {
    fn from(WatchedRelease { metadata, config, status }: WatchedRelease) -> Self {
        Self { metadata, spec: ReleaseFields { config }, status }
    }
}

impl Stores {
    pub(crate) fn releases_of(&self, target: &TargetId) -> Vec<Arc<Release>> {
        // The group only tells the store to keep more targets' Releases uncompressed. It does not
        // change the result.
        self.contents().releases.of_target(target, &Group::default())
    }

    /// Stores a complete list of one target's Releases. `known` are the Releases that the store had
    /// before the request. Only those are removed if the list lacks them, because any other may be
    /// newer than the list.
    pub(crate) fn replace_releases(&self, known: &[Arc<Release>], listed: Vec<WatchedRelease>) {
        for stored in known {
            if listed.iter().all(|release| release.metadata.name != stored.metadata.name) {
                Release::remove(self, &NamespacedName::from_metadata(&stored.metadata));
            }
        }
        for release in listed {
            self.put_release(release.into());
        }
    }
}
