//! A Release as the watch reads it. Its managedFields are skipped: parsing them costs more than all the rest.

use belay_api::{
    Release,
    release::{ReleaseConfig, ReleaseFields, ReleaseStatus},
};
use kube::api::ObjectMeta;
use serde::{Deserialize, Deserializer, de::IgnoredAny};

use super::{Kept, Stores};
use crate::key::NamespacedName;

#[derive(Debug, Clone, Deserialize, kube::Resource)]
#[resource(inherit = Release)]
pub(crate) struct WatchedRelease {
    #[serde(deserialize_with = "without_managed_fields")]
    metadata: ObjectMeta,
    config: ReleaseConfig,
    status: Option<ReleaseStatus>,
}

fn without_managed_fields<'de, D: Deserializer<'de>>(from: D) -> Result<ObjectMeta, D::Error> {
    #[derive(Deserialize)]
    struct Metadata {
        #[serde(rename = "managedFields", default)]
        _skipped: IgnoredAny,
        #[serde(flatten)]
        rest: ObjectMeta,
    }
    Ok(Metadata::deserialize(from)?.rest)
}

impl Kept for WatchedRelease {
    /// Releases are small and many, and for each page etcd counts all that remain.
    const PAGE_SIZE: u32 = 250;

    fn put(self, stores: &Stores) {
        let Self { metadata, config, status } = self;
        Release { metadata, spec: ReleaseFields { config }, status }.put(stores);
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        Release::remove(stores, id);
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        Release::names(stores)
    }
}
