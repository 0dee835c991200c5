//! Reads which images the workloads have, and which digests their pods have pulled.

use std::collections::BTreeSet;

use belay_api::AnnotationPrefix;
use belay_engine::{judge::pulled_digest, slim::Pod, workload::WorkloadKind};
use futures::{StreamExt as _, stream};
use kube::api::ListParams;

use super::api::workload_resource;
use crate::{Error, ErrorClass, connect::Cluster, facts::outdated::ImageUse};

const CONCURRENT_LISTS: usize = 8;

impl Cluster {
    /// Lists the images of all kinds of workloads. It also returns the error for each kind that the
    /// user may not list, and fails if that is every kind.
    pub async fn list_images(
        &self,
        namespace: Option<&str>,
        selector: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> Result<(Vec<ImageUse>, Vec<Error>), Error> {
        let mut uses = Vec::new();
        let mut refusals = Vec::new();
        for kind in WorkloadKind::ALL {
            match self.list_all(&workload_resource(kind), namespace, selector).await {
                Ok(objects) => {
                    uses.extend(
                        objects.into_iter().flat_map(|object| ImageUse::find_all(&object, prefix)),
                    );
                }
                Err(error) if error.class == ErrorClass::Forbidden => refusals.push(error),
                Err(error) => return Err(error),
            }
        }
        if refusals.len() == WorkloadKind::ALL.len() {
            return Err(refusals.swap_remove(0));
        }

        uses.sort_by(|left, right| {
            (&left.namespace, &left.name).cmp(&(&right.namespace, &right.name))
        });
        Ok((uses, refusals))
    }

    /// Fills in the digests of the images with a tag such as `latest`.
    pub async fn add_pod_digests(&self, uses: &mut [ImageUse]) {
        let reads: Vec<_> = uses
            .iter_mut()
            .map(async |used| {
                used.pod_digests =
                    self.read_pod_digests(used).await.map_err(|error| error.message.clone());
            })
            .collect();
        stream::iter(reads).buffer_unordered(CONCURRENT_LISTS).collect::<()>().await;
    }

    async fn read_pod_digests(&self, used: &ImageUse) -> Result<BTreeSet<String>, Error> {
        let Some(question) = used.question.as_ref().filter(|question| question.is_fixed_tag())
        else {
            return Ok(BTreeSet::new());
        };
        if let Some(pinned) = question.image.digest() {
            return Ok([pinned.to_owned()].into());
        }
        let Some(selector) = &used.pod_selector else { return Ok(BTreeSet::new()) };

        let params = ListParams::default().labels_from(selector).fields("status.phase=Running");
        let pods = self
            .request("list pods", self.namespaced::<Pod>(&used.namespace).list(&params))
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
}
