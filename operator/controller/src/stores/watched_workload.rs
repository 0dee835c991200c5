//! Lets one parser serve the watches of all workload kinds.

use std::{borrow::Cow, marker::PhantomData};

use belay_engine::workload::{WorkloadKind, WorkloadObject};
use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        apps::v1::{Deployment, StatefulSet},
        batch::v1::CronJob,
    },
};
use kube::{Resource, api::ObjectMeta};
use serde::{Deserialize, Deserializer};

use super::{CachedKind, Kind, Object};

/// A workload of the Kubernetes type `K`, which only provides the URL and the kind.
#[derive(Debug, Clone)]
pub(crate) struct WatchedWorkload<K>(WorkloadObject, PhantomData<K>);

/// The Kubernetes type of a kind that Belay can follow.
pub(crate) trait WorkloadType: k8s_openapi::Resource {
    const WORKLOAD_KIND: WorkloadKind;
}

impl WorkloadType for Deployment {
    const WORKLOAD_KIND: WorkloadKind = WorkloadKind::Deployment;
}

impl WorkloadType for StatefulSet {
    const WORKLOAD_KIND: WorkloadKind = WorkloadKind::StatefulSet;
}

impl WorkloadType for CronJob {
    const WORKLOAD_KIND: WorkloadKind = WorkloadKind::CronJob;
}

impl<'de, K: WorkloadType> Deserialize<'de> for WatchedWorkload<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The items of a list have no `kind`, so it is taken from `K`.
        let kind = K::WORKLOAD_KIND;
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

impl<K: WorkloadType> CachedKind for WatchedWorkload<K> {
    const KIND: Kind = Kind::Workload(K::WORKLOAD_KIND);
}

impl<K> From<WatchedWorkload<K>> for Object {
    fn from(workload: WatchedWorkload<K>) -> Self {
        workload.0.into()
    }
}
