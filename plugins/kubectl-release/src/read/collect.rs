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
/// `status` without a name lists all of them.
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
            let members = snapshot.group.iter().flat_map(|group| group.members.items());
            let names = members.map(|member| member.target.value.name_any());
            let others: Vec<_> = names.filter(|other| other != name).collect();
            let parts = Parts { releases: true, rollbacks: parts.rollbacks, ..Parts::default() };
            let others = join_all(others.iter().map(|one| self.read(namespace, one, parts))).await;
            snapshot.members = std::iter::once(snapshot.clone()).chain(others).collect();
        }
        if parts.surroundings && snapshot.target().is_some() {
            let prefix = snapshot.prefix(None);
            let reads = async {
                join!(
                    self.job_of(&snapshot),
                    self.autoscaler_at_maximum(&snapshot),
                    self.left_behind(namespace, &prefix),
                    self.is_frozen(namespace, &prefix)
                )
            };
            let (job, at_maximum, mut pairs, is_frozen) = Box::pin(reads).await;
            pairs.retain(|pair| pair.concerns(name));
            pairs.truncate(MAX_LEFT_BEHIND);
            (snapshot.job, snapshot.left_behind) = (job, pairs);
            snapshot.at_maximum = at_maximum;
            snapshot.is_frozen = is_frozen == Some(true);
        }
        snapshot
    }

    async fn read(&self, namespace: &str, name: &str, parts: Parts) -> Snapshot {
        let mut unread = Vec::new();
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
        let target = target.and_then(|found| found.map(Object::read).transpose());
        let status = target.as_ref().ok().and_then(Option::as_ref);
        let status = status.and_then(|object: &Object<ReleaseTarget>| object.value.status.as_ref());
        let declared = status.and_then(|status| status.workload.clone());
        let instance = status.and_then(|status| status.instance.clone());
        let lease = self.operators_of(status.filter(|_| parts.lease));
        // A pipeline's target has only these objects.
        let parts = match target {
            Ok(None) => Parts { releases: true, rollbacks: true, policies: true, ..parts },
            _ => parts,
        };
        let (behind, releases, rollbacks, policies, operator, lease) = join!(
            self.workload_and_below(namespace, name, declared, parts),
            self.records::<Release>(namespace, name, "config.targetName", parts.releases),
            self.records::<Rollback>(namespace, name, "spec.toReleaseRef.target", parts.rollbacks),
            self.records(namespace, name, "spec.targetName", parts.policies),
            self.operator(instance.as_deref(), parts.operator),
            lease,
        );
        let releases = releases.map(|all| keep(all, &mut unread));
        let rollbacks = rollbacks.map(|all| keep(all, &mut unread));
        Snapshot {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            target: target.into(),
            releases: releases.map(newest_first),
            rollbacks: rollbacks.map(newest_first),
            policies: policies.map(|all| keep(all, &mut unread)),
            operator,
            lease,
            unread,
            ..behind
        }
    }

    /// Reads the workload and the parts that depend on it.
    async fn workload_and_below(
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
        let mut behind = Snapshot::default();
        let workload: Fact<_> = match self.resource_of(&declared.api_version, &declared.kind).await
        {
            Ok(kind) => {
                let read = self.get(&kind, Some(namespace), &declared.name).await;
                behind.resource = Some(kind);
                read.into()
            }
            Err(error) => Fact::Unknown(error.into()),
        };
        let found = match &workload {
            Fact::Known(Some(found)) => Ok(found),
            Fact::Known(None) => Err("there is no workload".to_owned()),
            Fact::Unknown(why) => {
                Err(format!("the workload could not be read: {}", why.describe()))
            }
        };
        let found = || found.clone().map_err(Why::Depends);
        (behind.replica_sets, behind.pods, behind.helm) = join!(
            read_if(parts.replica_sets, async { self.replica_sets(namespace, found()?).await }),
            read_if(parts.pods, async { self.pods(namespace, found()?).await }),
            read_if(parts.helm, async { self.helm(namespace, found()?).await }),
        );
        behind.workload = workload;
        behind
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
        let found = self.within(&attempt, kube::discovery::pinned_kind(client, &gvk)).await?;
        Ok(found.0)
    }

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
        let is_of_target =
            |one: &Object<K>| field.split('.').fold(&one.raw, |at, key| &at[key]) == target;
        Fact::from(listed).map(|all| {
            all.into_iter()
                .map(|one| {
                    let name = one.name_any();
                    Object::<K>::read(one)
                        .map_err(|error| format!("{} {name}: {}", K::kind(&()), error.message))
                })
                .filter(|one| one.as_ref().map_or(true, is_of_target))
                .collect()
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
        sets.retain(|one| one.owner_references().iter().any(|owner| Some(&owner.uid) == uid));
        sets.sort_by_key(|one| Reverse(revision(one)));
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
        let declared = |key| workload.annotations().get(key).map(String::as_str);
        let Some(release) = declared(RELEASE_NAME) else { return Ok(Vec::new()) };
        Ok(self.helm_records(declared(RELEASE_NAMESPACE).unwrap_or(namespace), release).await?)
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

    async fn operator(&self, instance: Option<&str>, wanted: bool) -> Fact<Vec<Deployment>> {
        if !wanted {
            return Fact::default();
        }
        let params = ListParams::default().labels(OPERATOR);
        let all: Api<Deployment> = Api::all(self.client.clone());
        let listed = self.within("list deployments.apps", all.list(&params)).await;
        let near = instance.and_then(|instance| instance.split_once('/')).map(|(space, _)| space);
        let listed = match (listed, near) {
            (Err(error), Some(near)) if error.class == Class::Forbidden => {
                self.within("list deployments.apps", self.namespaced(near).list(&params)).await
            }
            (listed, _) => listed,
        };
        Fact::from(listed).map(|all| all.items)
    }
}

/// Runs `read` only if it is wanted.
async fn read_if<T>(wanted: bool, read: impl Future<Output = Result<T, Why>>) -> Fact<T> {
    if wanted { read.await.map_or_else(Fact::Unknown, Fact::Known) } else { Fact::default() }
}

fn keep<T>(all: Vec<Result<T, String>>, unread: &mut Vec<String>) -> Vec<T> {
    all.into_iter().filter_map(|one| one.map_err(|why| unread.push(why)).ok()).collect()
}

fn newest_first<K: Resource>(mut all: Vec<Object<K>>) -> Vec<Object<K>> {
    all.sort_by_key(|one| (Reverse(one.value.creation_timestamp()), one.value.name_any()));
    all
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
