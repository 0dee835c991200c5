//! Writes the annotation `helm-upgrade` of a workload.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_render_rules::{FetchError, exposure::Edit};
use http::{Request, header};
use serde_json::json;

use crate::cluster::{
    Cluster, ObjectKey,
    objects::JSON,
    path::{collection, rule, segment},
};

impl Cluster {
    pub(crate) async fn mark(
        &self,
        ObjectKey { kind, namespace, name }: &ObjectKey,
        prefix: &AnnotationPrefix,
        edit: &Edit,
    ) -> Result<(), FetchError> {
        let value = match edit {
            Edit::Set(mark) => Some(mark.to_annotation()),
            Edit::Remove => None,
        };
        let key = prefix.key(AnnotationKey::HelmUpgrade);
        let patch = json!({ "metadata": { "annotations": { key: value } } });
        let workloads = collection(kind.api_version(), kind.plural(), Some(namespace))?;
        let request = Request::patch(format!("{workloads}/{}?fieldManager=belay", segment(name)?))
            .header(header::ACCEPT, JSON)
            .header(header::CONTENT_TYPE, "application/merge-patch+json");
        let (status, body) = self.send(request, patch.to_string().into_bytes().into()).await?;
        if status.is_success() {
            return Ok(());
        }
        let rule = rule(kind.api_version(), kind.plural(), "patch", Some(namespace));
        Err(self.refused(status, &body, &rule))
    }
}
