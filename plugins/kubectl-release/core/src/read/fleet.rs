//! Reads all targets of a namespace or of the cluster, with their workloads.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{AnnotationPrefix, ReleaseTarget};
use belay_engine::workload::WorkloadKind;
use futures::{
    StreamExt as _,
    future::{join_all, try_join_all},
    stream,
};
use kube::{ResourceExt, api::DynamicObject};

use super::api::{api_resource, is_bad_request, selecting, workload_resource};
use crate::{
    Cluster,
    error::Error,
    facts::{
        helm::{DeclaredImage, HelmRelease},
        live::LiveWorkload,
        snapshot::{Fact, Fleet, ListedTarget, NamespacedName, Object, UnknownReason, prefix_of},
    },
};

/// Up to this many workloads are read one by one, because the namespace may hold many unrelated
/// ones.
const MAX_SINGLE_GETS: usize = 8;

/// How many Helm releases are read at once.
const CONCURRENT_RELEASES: usize = 8;

/// How much of each target to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Only the ReleaseTarget.
    Target,
    /// The ReleaseTarget and its workload.
    Workload,
    /// Also the image in the workload's chart.
    Chart,
}

impl Cluster {
    /// Reads the targets of a namespace, or of all. It fails only if ReleaseTargets cannot be
    /// listed.
    pub async fn read_fleet(
        &self,
        namespace: Option<&str>,
        selector: Option<&str>,
        depth: Depth,
        prefix: Option<&AnnotationPrefix>,
    ) -> Result<Fleet, Error> {
        let fleet = self.read_fleet_named(namespace, None, selector, depth, prefix).await;
        fleet.map_err(|error| self.explain_not_installed(error))
    }

    /// Reads the `changed` targets of a fleet again, and leaves the others as they are.
    pub async fn update_fleet(
        &self,
        fleet: &mut Fleet,
        changed: &BTreeSet<NamespacedName>,
        selector: Option<&str>,
        depth: Depth,
        prefix: Option<&AnnotationPrefix>,
    ) -> Result<(), Error> {
        let reads = changed.iter().map(|NamespacedName { namespace, name }| {
            self.read_fleet_named(Some(namespace), Some(name), selector, depth, prefix)
        });
        let parts = try_join_all(reads).await?;

        let name_of = |listed: &ListedTarget| NamespacedName::from_object(&listed.target.value);
        fleet.targets.retain(|listed| !changed.contains(&name_of(listed)));
        fleet.parse_errors.retain(|target, _| !changed.contains(target));
        for part in parts {
            fleet.targets.extend(part.targets);
            fleet.parse_errors.extend(part.parse_errors);
        }
        // This is the API server's order.
        fleet.targets.sort_by_cached_key(|listed| name_of(listed).to_string());
        Ok(())
    }

    async fn read_fleet_named(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        selector: Option<&str>,
        depth: Depth,
        prefix: Option<&AnnotationPrefix>,
    ) -> Result<Fleet, Error> {
        let objects = self.list_targets_named(namespace, name, selector).await?;

        let mut fleet = Fleet::default();
        for object in objects {
            let name = NamespacedName::from_object(&object);
            match Object::<ReleaseTarget>::parse(object) {
                Ok(target) => fleet.targets.push(ListedTarget::new(target)),
                Err(error) => {
                    let message = format!("releasetarget {name}: {}", error.message);
                    fleet.parse_errors.insert(name, message);
                }
            }
        }

        if depth != Depth::Target {
            self.read_workloads(namespace, &mut fleet.targets, prefix).await;
        }
        if depth == Depth::Chart {
            self.read_charts(&mut fleet.targets, prefix).await;
        }
        Ok(fleet)
    }

    /// Reads the Leases of a fleet's operators, and returns the notes about what has changed.
    pub async fn check_operators(&self, fleet: &mut Fleet) -> Vec<String> {
        let latest = self.read_leases(fleet.targets.iter().filter_map(ListedTarget::status)).await;
        fleet.operators.update(latest)
    }

    /// Lists ReleaseTargets. `selector` matches the labels of a target's workload, or those that
    /// somebody has given the ReleaseTarget itself.
    pub async fn list_targets(
        &self,
        namespace: Option<&str>,
        selector: Option<&str>,
    ) -> Result<Vec<DynamicObject>, Error> {
        self.list_targets_named(namespace, None, selector).await
    }

    async fn list_targets_named(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        selector: Option<&str>,
    ) -> Result<Vec<DynamicObject>, Error> {
        let resource = api_resource::<ReleaseTarget>();
        let list = |labels| self.list_as(&resource, namespace, selecting(labels, name), Some);
        let mut targets = list(None).await?;
        let Some(labels) = selector else { return Ok(targets) };

        let labelled = match list(selector).await {
            Err(error) if is_bad_request(&error) => {
                return Err(Error::usage(format!("-l {labels:?}: {}", error.message)));
            }
            listed => listed?,
        };
        // A selector such as `tier!=web` matches every ReleaseTarget without labels. For those,
        // only the workload's labels count.
        let labelled = labelled.iter().filter(|target| !target.labels().is_empty());
        let labelled_uids: BTreeSet<_> = labelled.map(ResourceExt::uid).collect();

        // The user means the labels of the workloads, so each kind that is in use is listed with
        // the selector.
        let mut matching_by_kind = BTreeMap::new();
        for kind in WorkloadKind::FOLLOWABLE {
            let mut workloads = targets.iter().filter_map(workload_of);
            if let Some(workload) = workloads.find(|workload| workload.kind == kind.as_str()) {
                let params = selecting(selector, name.map(|_| workload.name));
                let name_of = |object| Some(NamespacedName::from_object(&object));
                let matching =
                    self.list_as(&workload_resource(kind), namespace, params, name_of).await?;
                matching_by_kind.insert(kind.as_str(), BTreeSet::from_iter(matching));
            }
        }

        targets.retain(|target| {
            labelled_uids.contains(&target.uid()) || has_workload_in(target, &matching_by_kind)
        });
        Ok(targets)
    }

    /// Reads the workload of each target into its field `live`.
    pub async fn read_workloads(
        &self,
        namespace: Option<&str>,
        targets: &mut [ListedTarget],
        prefix: Option<&AnnotationPrefix>,
    ) {
        let mut by_kind: BTreeMap<_, Vec<&mut ListedTarget>> = BTreeMap::new();
        for listed in targets {
            if let Some(workload) = listed.status().and_then(|status| status.workload.as_ref()) {
                let key = (workload.api_version.clone(), workload.kind.clone());
                by_kind.entry(key).or_default().push(listed);
            } else {
                let why = "the operator has not named its workload yet".to_owned();
                listed.live = Fact::Unknown(UnknownReason::DependencyUnknown(why));
            }
        }

        let mut reads = Vec::new();
        for ((api_version, kind), targets) in &by_kind {
            let wanted = targets.iter().filter_map(|listed| listed.workload_name());
            reads.push(self.read_workloads_of_kind(api_version, kind, namespace, wanted.collect()));
        }
        let results = join_all(reads).await;

        for (targets, result) in by_kind.into_values().zip(results) {
            for listed in targets {
                listed.live = match &result {
                    Ok(objects) => {
                        let key = listed.workload_name();
                        let object = key.and_then(|key| objects.get(&key));
                        let prefix = prefix_of(&listed.target.value, prefix);
                        Fact::Known(object.map(|object| LiveWorkload::from_object(object, &prefix)))
                    }
                    Err(why) => Fact::Unknown(why.clone()),
                };
            }
        }
    }

    /// Fills in each target's `declared_image`. It reads the record of each Helm release only once.
    async fn read_charts(&self, targets: &mut [ListedTarget], prefix: Option<&AnnotationPrefix>) {
        let mut by_release: BTreeMap<_, Vec<&mut ListedTarget>> = BTreeMap::new();
        for listed in targets {
            if let Some(release) = listed.helm_release_name() {
                by_release.entry(release).or_default().push(listed);
            }
        }

        let mut reads = Vec::new();
        for (release, targets) in by_release {
            reads.push(async move {
                let records =
                    Fact::from(self.read_helm_records(&release.namespace, &release.name).await);
                let Some(live) = targets.first().and_then(|listed| listed.live()) else { return };
                let helm_release = HelmRelease::from_records(live, &records);
                for listed in targets {
                    let prefix = prefix_of(&listed.target.value, prefix);
                    listed.declared_image = declared_image(listed, &helm_release, &prefix);
                }
            });
        }
        stream::iter(reads).buffer_unordered(CONCURRENT_RELEASES).collect::<()>().await;
    }

    /// Reads the `wanted` workloads of one kind.
    async fn read_workloads_of_kind(
        &self,
        api_version: &str,
        kind: &str,
        namespace: Option<&str>,
        wanted: BTreeSet<NamespacedName>,
    ) -> Result<BTreeMap<NamespacedName, DynamicObject>, UnknownReason> {
        let resource = self.discover_resource(api_version, kind).await?;
        let objects = if wanted.len() <= MAX_SINGLE_GETS {
            let reads =
                wanted.iter().map(|key| self.get(&resource, Some(&key.namespace), &key.name));
            let results: Result<Vec<_>, Error> = join_all(reads).await.into_iter().collect();
            results?.into_iter().flatten().collect()
        } else {
            self.list_all(&resource, namespace).await?
        };

        let keyed =
            objects.into_iter().map(|object| (NamespacedName::from_object(&object), object));
        Ok(keyed.filter(|(key, _)| wanted.contains(key)).collect())
    }
}

/// Identifies a workload within its namespace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct WorkloadName<'a> {
    pub kind: &'a str,
    pub name: &'a str,
}

/// The workload that a ReleaseTarget's status names.
pub fn workload_of(target: &DynamicObject) -> Option<WorkloadName<'_>> {
    let workload = &target.data["status"]["workload"];
    Some(WorkloadName { kind: workload["kind"].as_str()?, name: workload["name"].as_str()? })
}

fn has_workload_in(
    target: &DynamicObject,
    workloads_by_kind: &BTreeMap<&str, BTreeSet<NamespacedName>>,
) -> bool {
    let Some(WorkloadName { kind, name }) = workload_of(target) else { return false };
    let namespace = target.namespace().unwrap_or_default();
    let workload = NamespacedName { namespace, name: name.to_owned() };
    workloads_by_kind.get(kind).is_some_and(|workloads| workloads.contains(&workload))
}

/// Returns the chart's image for the target's first followed container.
fn declared_image(
    listed: &ListedTarget,
    helm_release: &HelmRelease,
    prefix: &AnnotationPrefix,
) -> Option<DeclaredImage> {
    let live = listed.live()?;
    let status = listed.status()?;
    let followed = live.followed(&status.containers, prefix);
    let container = followed.first()?;
    DeclaredImage::find(helm_release, live, container, prefix)
}
