//! Reads which images the workloads have, and which digests their pods have pulled.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::AnnotationPrefix;
use belay_engine::{judge::pulled_digest, slim::Pod, workload::WorkloadKind};
use belay_plugin_core::{
    Cluster, Error, ErrorClass,
    facts::snapshot::NOT_SERVED,
    read::api::{PAGE_SIZE, api_resource, selecting, workload_resource},
};
use futures::{StreamExt as _, future::join_all, stream};
use k8s_openapi::api::core::v1 as core;
use kube::{
    ResourceExt as _,
    api::{ApiResource, GroupVersionKind, ListParams},
};

use super::registries::Deadline;
use crate::facts::{CheckedWorkloads, ImageUse};

const CONCURRENT_LISTS: usize = 8;

/// Lists the images of all kinds of workloads. It also returns the error for each kind that the
/// user may not list, and fails if that is every kind.
pub(crate) async fn list_images(
    cluster: &Cluster,
    namespace: Option<&str>,
    selector: Option<&str>,
    prefix: &AnnotationPrefix,
) -> Result<(Vec<ImageUse>, Vec<Error>), Error> {
    let lists = WorkloadKind::ALL.map(async |kind| {
        let params = selecting(selector, None);
        let find_uses = |object| ImageUse::find_all(&object, prefix);
        cluster.list_as(&workload_resource(kind), namespace, params, find_uses).await
    });

    let mut uses = Vec::new();
    let mut refusals = Vec::new();
    for listed in join_all(lists).await {
        match listed {
            Ok(listed) => uses.extend(listed),
            Err(error) if error.class == ErrorClass::Forbidden => refusals.push(error),
            Err(error) => return Err(error),
        }
    }
    if refusals.len() == WorkloadKind::ALL.len() {
        return Err(refusals.swap_remove(0));
    }

    uses.sort_by(|left, right| (&left.namespace, &left.name).cmp(&(&right.namespace, &right.name)));
    Ok((uses, refusals))
}

/// Returns the name of the ScaledObject that scales each of these workloads, with the workload.
/// They are in one namespace. There are none if KEDA is not installed.
pub(crate) async fn find_scaled_objects<'u>(
    cluster: &Cluster,
    members: &[&'u ImageUse],
) -> Result<Vec<(String, &'u ImageUse)>, Error> {
    let kind = GroupVersionKind::gvk("keda.sh", "v1alpha1", "ScaledObject");
    let namespace = members.first().map(|member| member.namespace.as_str());
    let objects = match cluster.list_all(&ApiResource::from_gvk(&kind), namespace).await {
        Ok(objects) => objects,
        Err(error) if error.has_reason(NOT_SERVED) => Vec::new(),
        // The API server checks the permission first, also for a kind that it does not serve.
        Err(error) => match cluster.discover_resource(&kind.api_version(), &kind.kind).await {
            Err(missing) if missing.class == ErrorClass::NotFound => Vec::new(),
            _ => return Err(error),
        },
    };

    let by_name: BTreeMap<_, _> =
        members.iter().map(|member| ((member.kind.as_str(), &*member.name), *member)).collect();
    let found = objects.iter().filter_map(|object| {
        let target = &object.data["spec"]["scaleTargetRef"];
        let kind = target["kind"].as_str().unwrap_or(WorkloadKind::Deployment.as_str());
        Some((object.name_any(), *by_name.get(&(kind, target["name"].as_str()?))?))
    });
    Ok(found.collect())
}

/// Names the other namespaces in which a workload has the same image repository.
pub(crate) async fn find_other_namespaces(
    cluster: &Cluster,
    used: &ImageUse,
    prefix: &AnnotationPrefix,
) -> Result<Vec<String>, Error> {
    let (mut uses, _) = list_images(cluster, None, None, prefix).await?;
    uses.retain(|other| other.namespace != used.namespace && used.has_repository_of(other));

    let namespaces: BTreeSet<_> = uses.into_iter().map(|other| other.namespace).collect();
    Ok(namespaces.into_iter().collect())
}

/// Lists the pods that belong to none of the workloads, as `NAMESPACE/NAME`.
pub(crate) async fn list_unchecked_pods(
    cluster: &Cluster,
    namespace: Option<&str>,
    selector: Option<&str>,
    uses: &[ImageUse],
) -> Result<Vec<String>, Error> {
    let workloads = CheckedWorkloads::new(uses);
    let api = cluster.api(&api_resource::<core::Pod>(), namespace);
    let unfinished = "status.phase!=Succeeded,status.phase!=Failed";
    let mut params = selecting(selector, None).limit(PAGE_SIZE).fields(unfinished);

    let mut names = Vec::new();
    loop {
        let page = cluster.request("list pods", api.list_metadata(&params)).await?;
        for pod in page.items.iter().filter(|pod| !workloads.has_pod(&pod.metadata)) {
            names.push(format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any()));
        }
        match page.metadata.continue_ {
            Some(token) if !token.is_empty() => params = params.continue_token(&token),
            _ => return Ok(names),
        }
    }
}

/// Fills in the digests of the images with a tag such as `latest`.
pub(crate) async fn add_pod_digests(cluster: &Cluster, uses: &mut [ImageUse], deadline: Deadline) {
    let reads: Vec<_> = uses
        .iter_mut()
        .map(async |used| {
            used.pod_digests = match deadline.limit(read_pod_digests(cluster, used)).await {
                Ok(digests) => digests.map_err(|error| error.message.clone()),
                Err(time_is_up) => Err(time_is_up.to_string()),
            };
        })
        .collect();
    stream::iter(reads).buffer_unordered(CONCURRENT_LISTS).collect::<()>().await;
}

async fn read_pod_digests(cluster: &Cluster, used: &ImageUse) -> Result<BTreeSet<String>, Error> {
    let Some(question) = used.question.as_ref().filter(|question| question.may_move()) else {
        return Ok(BTreeSet::new());
    };
    if let Some(pinned) = question.image.digest() {
        return Ok([pinned.to_owned()].into());
    }
    let Some(selector) = &used.pod_selector else { return Ok(BTreeSet::new()) };

    let params = ListParams::default().labels_from(selector).fields("status.phase=Running");
    let pods = cluster
        .request("list pods", cluster.namespaced::<Pod>(&used.namespace).list(&params))
        .await?;

    let digests = pods
        .into_iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none())
        .filter_map(|pod| pod.status)
        .filter_map(|status| {
            if used.container.is_init {
                status.init_container_statuses
            } else {
                status.container_statuses
            }
        })
        .flatten()
        .filter(|container| container.name == used.container.name)
        .filter_map(|container| pulled_digest(&container.image_id));
    Ok(digests.collect())
}
