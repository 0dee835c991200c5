//! Sends `belay`'s two writes to a workload: the annotation `helm-upgrade`, and `managedFields`.

use belay_api::shell::quote;
use belay_render_rules::{FetchError, Settings};
use http::{Request, header};
use serde_json::{Value, json};

use crate::cluster::{
    Cluster, ObjectKey,
    objects::JSON,
    path::{collection, rule, segment},
};

impl ObjectKey {
    /// Returns the `kubectl` command with which a person can send this patch to the workload.
    pub(crate) fn patch_command(
        &self,
        patch_type: &str,
        patch: &Value,
        settings: &Settings,
    ) -> String {
        format!(
            "kubectl patch {} -n {}{} --type={patch_type} -p {}",
            quote(&format!("{}/{}", self.kind.singular(), self.name)),
            quote(&self.namespace),
            settings.cluster_flags,
            quote(&patch.to_string()),
        )
    }
}

impl Cluster {
    /// Sets one annotation, and leaves the others alone.
    pub(crate) async fn annotate(
        &self,
        workload: &ObjectKey,
        name: &str,
        value: &str,
    ) -> Result<(), FetchError> {
        let patch = json!({ "metadata": { "annotations": { name: value } } });
        self.patch(workload, "application/merge-patch+json", &patch).await
    }

    pub(crate) async fn json_patch(
        &self,
        workload: &ObjectKey,
        operations: &Value,
    ) -> Result<(), FetchError> {
        self.patch(workload, "application/json-patch+json", operations).await
    }

    async fn patch(
        &self,
        ObjectKey { kind, namespace, name }: &ObjectKey,
        content_type: &str,
        patch: &Value,
    ) -> Result<(), FetchError> {
        let workloads = collection(kind.api_version(), kind.plural(), Some(namespace))?;
        let request = Request::patch(format!("{workloads}/{}?fieldManager=belay", segment(name)?))
            .header(header::ACCEPT, JSON)
            .header(header::CONTENT_TYPE, content_type);

        let (status, body) = self.send(request, patch.to_string().into_bytes().into()).await?;
        if status.is_success() {
            return Ok(());
        }

        let needed_rule = rule(kind.api_version(), kind.plural(), "patch", Some(namespace));
        Err(self.refused(status, &body, &needed_rule))
    }
}
