//! Reads a [`Snapshot`]: the ReleaseTarget first, then everything else concurrently.

use std::cmp::Reverse;

use belay_api::{Release, ReleaseTarget, Rollback, target::Workload};
use belay_engine::{slim::Pod, workload::WorkloadKind};
use futures::{future::join_all, join};
use k8s_openapi::{api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::LabelSelector};
use kube::{
    Api, Resource, ResourceExt as _,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
    core::Selector,
};
use serde::de::DeserializeOwned;

use super::{
    api::{kind_of, typed, workload_resource},
    fact::{Fact, Why},
    slim::{Deployment, ReplicaSet},
    snapshot::{Object, Parts, Snapshot},
};
use crate::{
    Cluster,
    error::{Class, Error},
    facts::helm::{RELEASE_NAME, RELEASE_NAMESPACE},
    print::object::without_managed_fields,
};

/// Selects the operator's Deployment.
const OPERATOR: &str = "app.kubernetes.io/name=belay";
/// How many workloads that are left behind one target shows. `status` without a name lists all.
const MAX_LEFT_BEHIND: usize = 5;

impl Cluster {
    /// Reads the requested `parts` of a target. A part that cannot be read is unknown in the
    /// snapshot, with the reason.
    pub async fn snapshot(&self, namespace: &str, name: &str, parts: Parts) -> Snapshot {
        let mut snapshot = Box::pin(self.read(namespace, name, parts)).await;
        if parts.group || parts.members {
            snapshot.group = Box::pin(self.group_of(&snapshot)).await;
        }
        if parts.members {
            snapshot.members = Box::pin(self.read_members(&snapshot, parts.rollbacks)).await;
        }
        if parts.surroundings && snapshot.target().is_some() {
            Box::pin(self.add_surroundings(&mut snapshot)).await;
        }
        snapshot
    }

    /// Returns a copy of `snapshot`, followed by a snapshot of each other member of its group.
    async fn read_members(&self, snapshot: &Snapshot, with_rollbacks: bool) -> Vec<Snapshot> {
        let members = snapshot.group.iter().flat_map(|group| group.members.items());
        let names = members.map(|member| member.target.value.name_any());
        let names: Vec<_> = names.filter(|name| *name != snapshot.name).collect();

        let parts = Parts { releases: true, rollbacks: with_rollbacks, ..Parts::default() };
        let others =
            join_all(names.iter().map(|name| self.read(&snapshot.namespace, name, parts))).await;
        std::iter::once(snapshot.clone()).chain(others).collect()
    }

    async fn add_surroundings(&self, snapshot: &mut Snapshot) {
        let prefix = snapshot.prefix(None);
        let (job, at_maximum, mut left_behind, is_frozen) = join!(
            self.job_of(snapshot),
            self.autoscaler_at_maximum(snapshot),
            self.left_behind(&snapshot.namespace, &prefix),
            self.is_frozen(&snapshot.namespace, &prefix)
        );
        left_behind.retain(|workload| workload.concerns(&snapshot.name));
        left_behind.truncate(MAX_LEFT_BEHIND);

        snapshot.job = job;
        snapshot.at_maximum = at_maximum;
        snapshot.left_behind = left_behind;
        snapshot.is_frozen = is_frozen == Some(true);
    }

    async fn read(&self, namespace: &str, name: &str, parts: Parts) -> Snapshot {
        let target = self.get(&kind_of::<ReleaseTarget>(), Some(namespace), name).await;
        if let Err(error) = &target
            && error.class == Class::Unreachable
        {
            // The other requests would fail in the same way.
            return Snapshot {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                target: Fact::Unknown(error.clone().into()),
                ..Snapshot::default()
            };
        }

        let target = target.and_then(|object| object.map(Object::read).transpose());
        let status = target.as_ref().ok().and_then(Option::as_ref);
        let status = status.and_then(|object: &Object<ReleaseTarget>| object.value.status.as_ref());
        let declared = status.and_then(|status| status.workload.clone());
        let instance = status.and_then(|status| status.instance.clone());
        let lease = self.operators_of(if parts.lease { status } else { None });

        // A target that a pipeline deploys has no ReleaseTarget, only these objects.

        let parts = match target {
            Ok(None) => Parts { releases: true, rollbacks: true, policies: true, ..parts },
            _ => parts,
        };
        let (workload_parts, releases, rollbacks, policies, operator, lease) = join!(
            self.workload_and_dependents(namespace, name, declared, parts),
            self.records::<Release>(namespace, name, "config.targetName", parts.releases),
            self.records::<Rollback>(namespace, name, "spec.toReleaseRef.target", parts.rollbacks),
            self.records(namespace, name, "spec.targetName", parts.policies),
            self.operator(instance.as_deref(), parts.operator),
            lease,
        );

        let mut unread = Vec::new();
        let releases = releases.map(|listed| keep_parsed(listed, &mut unread));
        let rollbacks = rollbacks.map(|listed| keep_parsed(listed, &mut unread));
        Snapshot {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            target: target.into(),
            releases: releases.map(newest_first),
            rollbacks: rollbacks.map(newest_first),
            policies: policies.map(|listed| keep_parsed(listed, &mut unread)),
            operator,
            lease,
            unread,
            ..workload_parts
        }
    }

    /// Reads the workload and the parts that depend on it. The rest of the snapshot stays empty.
    async fn workload_and_dependents(
        &self,
        namespace: &str,
        name: &str,
        declared: Option<Workload>,
        parts: Parts,
    ) -> Snapshot {
        // Without a status, assume that the target is a Deployment of the same name.
        let declared = declared.unwrap_or_else(|| Workload {
            api_version: "apps/v1".to_owned(),
            kind: "Deployment".to_owned(),
            name: name.to_owned(),
            uid: String::new(),
        });

        let mut snapshot = Snapshot::default();
        let workload: Fact<_> = match self.resource_of(&declared.api_version, &declared.kind).await
        {
            Ok(kind) => {
                let read = self.get(&kind, Some(namespace), &declared.name).await;
                snapshot.resource = Some(kind);
                read.into()
            }
            Err(error) => Fact::Unknown(error.into()),
        };

        let required = match &workload {
            Fact::Known(Some(object)) => Ok(object),
            Fact::Known(None) => Err("there is no workload".to_owned()),
            Fact::Unknown(why) => {
                Err(format!("the workload could not be read: {}", why.describe()))
            }
        };
        let required = || required.clone().map_err(Why::Depends);
        (snapshot.replica_sets, snapshot.pods, snapshot.helm) = join!(
            read_if(parts.replica_sets, async { self.replica_sets(namespace, required()?).await }),
            read_if(parts.pods, async { self.pods(namespace, required()?).await }),
            read_if(parts.helm, async { self.helm(namespace, required()?).await }),
        );
        snapshot.workload = workload;
        snapshot
    }

    /// Returns the API resource of a kind. Built-in workload kinds need no discovery request.
    pub(super) async fn resource_of(
        &self,
        api_version: &str,
        kind: &str,
    ) -> Result<ApiResource, Error> {
        if let Some(kind) = WorkloadKind::of(api_version, kind) {
            return Ok(workload_resource(kind));
        }

        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let gvk = GroupVersionKind::gvk(group, version, kind);
        let client = &self.client;
        let attempt = format!("look up the resource of {kind} in {api_version}");
        let (resource, _) =
            self.within(&attempt, kube::discovery::pinned_kind(client, &gvk)).await?;
        Ok(resource)
    }

    /// Lists the objects whose `field` names the target. For an object that cannot be parsed, the
    /// list has a message instead.
    async fn records<K>(
        &self,
        namespace: &str,
        target: &str,
        field: &str,
        wanted: bool,
    ) -> Fact<Vec<Result<Object<K>, String>>>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
    {
        if !wanted {
            return Fact::default();
        }

        let kind = kind_of::<K>();
        let params = ListParams::default().fields(&format!("{field}={target}"));
        let listed = match self.list(&kind, Some(namespace), &params).await {
            // Field selectors on custom resources need Kubernetes 1.30.
            Err(error) if error.reason.as_deref() == Some("BadRequest") => {
                self.list(&kind, Some(namespace), &ListParams::default()).await
            }
            listed => listed,
        };

        let names_target = |object: &Object<K>| {
            field.split('.').fold(&object.raw, |value, key| &value[key]) == target
        };
        Fact::from(listed).map(|objects| {
            let mut records = Vec::new();
            for object in objects {
                let name = object.name_any();
                match Object::<K>::read(object) {
                    Ok(record) if names_target(&record) => records.push(Ok(record)),
                    Ok(_) => {}
                    Err(error) => {
                        records.push(Err(format!("{} {name}: {}", K::kind(&()), error.message)));
                    }
                }
            }
            records
        })
    }

    async fn replica_sets(
        &self,
        namespace: &str,
        workload: &DynamicObject,
    ) -> Result<Vec<ReplicaSet>, Why> {
        if workload.types.as_ref().is_none_or(|types| types.kind != "Deployment") {
            return Err(Why::NotAsked);
        }

        let api = self.namespaced::<ReplicaSet>(namespace);
        let params = ListParams::default().labels_from(&selector_of(workload)?);
        let mut sets = self.within("list replicasets.apps", api.list(&params)).await?.items;

        let uid = workload.metadata.uid.as_ref();
        sets.retain(|set| set.owner_references().iter().any(|owner| Some(&owner.uid) == uid));
        sets.sort_by_key(|set| Reverse(revision(set)));
        Ok(sets)
    }

    async fn pods(&self, namespace: &str, workload: &DynamicObject) -> Result<Vec<Pod>, Why> {
        if workload.types.as_ref().is_some_and(|types| types.kind == "CronJob") {
            return Ok(Vec::new());
        }
        let params = ListParams::default().labels_from(&selector_of(workload)?);
        Ok(self.within("list pods", self.namespaced(namespace).list(&params)).await?.items)
    }

    /// Reads Helm's newest record, and the newest deployed one if that is different.
    async fn helm(&self, namespace: &str, workload: &DynamicObject) -> Result<Vec<Secret>, Why> {
        let annotation = |key| workload.annotations().get(key).map(String::as_str);
        let Some(release) = annotation(RELEASE_NAME) else { return Ok(Vec::new()) };
        Ok(self.helm_records(annotation(RELEASE_NAMESPACE).unwrap_or(namespace), release).await?)
    }

    /// Lists the operator's Deployments in all namespaces.
    pub async fn operators(&self) -> Fact<Vec<Deployment>> {
        self.operator(None, true).await
    }

    /// Reads the Kubernetes version.
    pub async fn server_version(&self) -> Fact<String> {
        let read = self.client.apiserver_version();
        let version = self.within("get the version of the API server", read).await;
        Fact::from(version).map(|version| version.git_version)
    }

    /// Lists the operator's Deployments in all namespaces. If that is forbidden, it tries the
    /// namespace of `instance`, which is the operator's Lease as `NAMESPACE/NAME`.
    async fn operator(&self, instance: Option<&str>, wanted: bool) -> Fact<Vec<Deployment>> {
        if !wanted {
            return Fact::default();
        }

        let params = ListParams::default().labels(OPERATOR);
        let api: Api<Deployment> = Api::all(self.client.clone());
        let mut listed = self.within("list deployments.apps", api.list(&params)).await;

        if listed.as_ref().is_err_and(|error| error.class == Class::Forbidden)
            && let Some((namespace, _)) = instance.and_then(|instance| instance.split_once('/'))
        {
            let api = self.namespaced(namespace);
            listed = self.within("list deployments.apps", api.list(&params)).await;
        }
        Fact::from(listed).map(|list| list.items)
    }
}

/// Runs `read` only if it is wanted.
async fn read_if<T>(wanted: bool, read: impl Future<Output = Result<T, Why>>) -> Fact<T> {
    if !wanted {
        return Fact::default();
    }
    match read.await {
        Ok(value) => Fact::Known(value),
        Err(why) => Fact::Unknown(why),
    }
}

/// Returns the objects that could be parsed, and adds the messages about the others to `unread`.
fn keep_parsed<T>(listed: Vec<Result<T, String>>, unread: &mut Vec<String>) -> Vec<T> {
    let mut parsed = Vec::new();
    for result in listed {
        match result {
            Ok(object) => parsed.push(object),
            Err(why) => unread.push(why),
        }
    }
    parsed
}

fn newest_first<K: Resource>(mut objects: Vec<Object<K>>) -> Vec<Object<K>> {
    objects.sort_by_key(|object| {
        (Reverse(object.value.creation_timestamp()), object.value.name_any())
    });
    objects
}

/// Returns the revision that the Deployment controller gave a ReplicaSet.
pub fn revision(replica_set: &ReplicaSet) -> Option<u64> {
    replica_set.annotations().get("deployment.kubernetes.io/revision")?.parse().ok()
}

/// Returns a workload's pod selector. It fails if the selector is missing or matches every pod.
pub fn selector_of(workload: &DynamicObject) -> Result<Selector, Why> {
    let failed = |why: String| Why::Failed(format!("read the workload's selector: {why}"));
    let declared = workload.data.get("spec").and_then(|spec| spec.get("selector"));
    let declared = declared.ok_or_else(|| failed("it has none".to_owned()))?;
    let declared: LabelSelector = typed(declared).map_err(|error| failed(error.message.clone()))?;
    let selector = Selector::try_from(declared).map_err(|error| failed(error.to_string()))?;

    if selector.selects_all() {
        return Err(failed("it is empty".to_owned()));
    }
    Ok(selector)
}

impl<T: DeserializeOwned> Object<T> {
    /// Deserializes an object into this version's type, and keeps the raw form too.
    pub fn read(object: DynamicObject) -> Result<Self, Error> {
        let raw = serde_json::to_value(object)
            .map_err(|error| Error::other(format!("read the object: {error}")))?;
        Ok(Self { value: typed(&raw)?, raw: without_managed_fields(raw) })
    }
}
