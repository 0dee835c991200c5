//! Lists the targets that a pipeline deploys. They have Releases, but no ReleaseTarget.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, Release, Rollback};
use belay_engine::plan::pipeline_label;
use kube::{ResourceExt as _, api::DynamicObject};

use super::api::{api_resource, selecting};
use crate::{
    Cluster, Error,
    facts::{
        pipeline::ListedPipeline,
        snapshot::{Fact, Object, Snapshot},
    },
};

impl Cluster {
    /// Lists those that have an active Release.
    pub async fn list_pipelines(
        &self,
        namespace: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> Result<Vec<ListedPipeline>, Error> {
        let params = selecting(Some(&pipeline_label(prefix)), None);
        let parse = |object: DynamicObject| object.try_parse::<Release>().ok();
        let mut by_target = BTreeMap::<_, Vec<_>>::new();
        for value in self.list_as(&api_resource::<Release>(), namespace, params, parse).await? {
            let key =
                (value.namespace().unwrap_or_default(), value.spec.config.target_name.clone());
            by_target.entry(key).or_default().push(Object { value, raw: serde_json::Value::Null });
        }

        let mut pipelines = Vec::new();
        for ((namespace, name), releases) in by_target {
            let releases = Fact::Known(releases);
            let mut snapshot = Snapshot { namespace, name, releases, ..Snapshot::default() };
            let mut listed = ListedPipeline::from_snapshot(&snapshot, prefix);

            // A Rollback may have replaced the deployment that never ended.
            if listed.as_ref().is_some_and(|listed| listed.deploying.is_some()) {
                let Snapshot { namespace, name, .. } = &snapshot;
                let field = "spec.toReleaseRef.target";
                let rollbacks = self.list_records::<Rollback>(namespace, name, field, true).await;
                snapshot.rollbacks = rollbacks.objects;
                listed = ListedPipeline::from_snapshot(&snapshot, prefix);
            }
            pipelines.extend(listed);
        }
        Ok(pipelines)
    }
}
