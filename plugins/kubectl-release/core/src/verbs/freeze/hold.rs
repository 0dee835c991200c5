//! Reads and writes the annotations `hold` and `held-by` of one namespace.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::stored::held_by::HoldRecord;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, Patch},
};
use serde_json::{Map, json};

use super::FreezeAction;
use crate::{
    Cluster, Error, cli::change::DryRun, read::api::api_resource, verbs::change::patch_params,
};

/// The value of `hold` on a frozen namespace.
pub(super) const FROZEN: &str = "true";

/// A namespace as it was read, before its hold changes.
pub(super) struct NamespaceHold<'a> {
    cluster: &'a Cluster,
    prefixes: &'a [AnnotationPrefix],
    pub(super) namespace: DynamicObject,
}

impl<'a> NamespaceHold<'a> {
    pub(super) async fn read(
        cluster: &'a Cluster,
        name: &str,
        prefixes: &'a [AnnotationPrefix],
    ) -> Result<Self, Error> {
        let api = cluster.api(&api_resource::<Namespace>(), None);
        let namespace = cluster.request(&attempt(name), api.get(name)).await?;
        Ok(Self { cluster, prefixes, namespace })
    }

    /// An existing freeze keeps its record of who set it, unless there is a new reason.
    pub(super) fn needs_write(&self, action: FreezeAction<'_>) -> bool {
        let wanted = match action {
            FreezeAction::Freeze { reason: Some(_) } => return true,
            FreezeAction::Freeze { reason: None } => Some(FROZEN),
            FreezeAction::Resume => None,
        };
        let mut keys = self.prefixes.iter().map(|prefix| prefix.key(AnnotationKey::Hold));
        keys.any(|key| self.namespace.annotations().get(&key).map(String::as_str) != wanted)
    }

    /// Says who has frozen the namespace, and why.
    pub(super) fn record(&self) -> Option<HoldRecord> {
        let metadata = &self.namespace.metadata;
        self.prefixes.iter().find_map(|prefix| HoldRecord::from_namespace(metadata, prefix))
    }

    /// Freezes the namespace with this value of `held-by`, or resumes the namespace if there is no
    /// value. Returns the changed namespace.
    pub(super) async fn write(
        self,
        hold_record: Option<&str>,
        dry_run: DryRun,
    ) -> Result<DynamicObject, Error> {
        if dry_run == DryRun::Client {
            return Ok(self.namespace);
        }

        let hold = hold_record.map(|_| FROZEN);
        let mut annotations = Map::new();
        for prefix in self.prefixes {
            annotations.insert(prefix.key(AnnotationKey::Hold), json!(hold));
            annotations.insert(prefix.key(AnnotationKey::HeldBy), json!(hold_record));
        }

        let name = self.namespace.name_any();
        let api = self.cluster.api(&api_resource::<Namespace>(), None);
        let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
        self.cluster
            .request(&attempt(&name), api.patch(&name, &patch_params(dry_run), &patch))
            .await
    }
}

fn attempt(namespace: &str) -> String {
    format!("annotate namespace {namespace}")
}
