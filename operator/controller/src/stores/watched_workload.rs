//! Lets one parser serve the watches of all workload kinds.

use std::{borrow::Cow, marker::PhantomData};

use belay_engine::workload::{WorkloadKind, WorkloadObject};
use k8s_openapi::NamespaceResourceScope;
use kube::{Resource, api::ObjectMeta};
use serde::{Deserialize, Deserializer, de::Error as _};

use super::{CachedKind, Stores};
use crate::key::{NamespacedName, WorkloadId};

/// A workload of the Kubernetes type `K`, which only provides the URL and the kind.
#[derive(Debug, Clone)]
pub(crate) struct WatchedWorkload<K>(WorkloadObject, PhantomData<K>);

fn workload_kind<K: k8s_openapi::Resource>() -> Option<WorkloadKind> {
    WorkloadKind::from_type_meta(K::API_VERSION, K::KIND)
}

impl<'de, K: k8s_openapi::Resource> Deserialize<'de> for WatchedWorkload<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The items of a list have no `kind`, so it is taken from `K`.
        let kind =
            workload_kind::<K>().ok_or_else(|| D::Error::custom("not a kind of workload"))?;
        Ok(Self(WorkloadObject { kind, ..WorkloadObject::deserialize(deserializer)? }, PhantomData))
    }
}

impl<K: k8s_openapi::Resource> Resource for WatchedWorkload<K> {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        K::KIND.into()
    }

    fn group((): &()) -> Cow<'_, str> {
        K::GROUP.into()
    }

    fn version((): &()) -> Cow<'_, str> {
        K::VERSION.into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        K::URL_PATH_SEGMENT.into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.0.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.0.metadata
    }
}

impl<K: k8s_openapi::Resource> CachedKind for WatchedWorkload<K> {
    fn put(self, stores: &Stores) {
        stores.put_workload_object(&self.0);
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        if let Some(kind) = workload_kind::<K>() {
            stores.put_workload(&WorkloadId::new(kind, id.clone()), None);
        }
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        let Some(kind) = workload_kind::<K>() else { return Vec::new() };
        stores.contents().workloads.names(kind)
    }
}
