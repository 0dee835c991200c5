//! Workloads that have Belay's annotation, but are of a kind that the operator does not follow.

use belay_api::{AnnotationPrefix, annotations::TargetAnnotation};
use futures::future::join_all;
use k8s_openapi::api::{
    apps::v1::{DaemonSet, StatefulSet},
    batch::v1::CronJob,
};
use kube::{
    ResourceExt as _,
    api::{ApiResource, GroupVersionKind, ListParams},
};

use super::{
    Fact, Snapshot,
    api::{kind_of, resource},
};
use crate::{
    Cluster,
    error::{Class, Error},
};

/// One such workload.
#[derive(Debug, Clone)]
pub struct Unsupported {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// What is wrong.
    pub message: String,
    /// What to do.
    pub fix: String,
}

impl Cluster {
    /// Those of a namespace or of all, or only those called `name`; and why some kinds are unknown.
    pub async fn unsupported(
        &self,
        namespace: Option<&str>,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> (Vec<Unsupported>, Vec<Error>) {
        let rollout =
            ApiResource::from_gvk(&GroupVersionKind::gvk("argoproj.io", "v1alpha1", "Rollout"));
        let kinds =
            [kind_of::<StatefulSet>(), kind_of::<DaemonSet>(), kind_of::<CronJob>(), rollout];
        let field_selector = name.map(|name| format!("metadata.name={name}"));
        let params = ListParams { field_selector, ..ListParams::default() };
        let lists = kinds.iter().map(async |kind| {
            let (attempt, api) = (format!("list {}", resource(kind)), self.api(kind, namespace));
            self.within(&attempt, api.list_metadata(&params)).await
        });
        let key = prefix.key(TargetAnnotation::Repo);
        let (mut found, mut errors) = (Vec::new(), Vec::new());
        for (kind, listed) in kinds.iter().zip(join_all(lists).await) {
            let items = match listed {
                Ok(listed) => listed.items,
                // Authorization comes first, so "forbidden" does not say that a CRD is installed.
                Err(error) if error.class == Class::NotFound || kind.kind == "Rollout" => continue,
                Err(error) => {
                    errors.push(error);
                    continue;
                }
            };
            for one in items.iter().filter(|one| one.annotations().contains_key(&key)) {
                let (namespace, name) = (one.namespace().unwrap_or_default(), one.name_any());
                let message = format!(
                    "the {} {name} has {key}, but is not followed: Belay follows only Deployments",
                    kind.kind
                );
                let fix =
                    format!("kubectl annotate {} {name} -n {namespace} {key}-", resource(kind));
                found.push(Unsupported { namespace, name, message, fix });
            }
        }
        (found, errors)
    }

    /// Like [`Snapshot::required_target`], but says so if the name is that of an unsupported workload.
    ///
    /// # Errors
    /// The ReleaseTarget could not be read, or is not there.
    pub async fn require_target(
        &self,
        snapshot: &Snapshot,
        prefix: Option<&AnnotationPrefix>,
    ) -> Result<(), Error> {
        if matches!(snapshot.target, Fact::Known(None)) {
            let (namespace, name) = (&snapshot.namespace, &snapshot.name);
            let prefix = snapshot.prefix(prefix);
            if let Some(one) = self.unsupported(Some(namespace), Some(name), &prefix).await.0.pop()
            {
                let error = Error::new(Class::NotFound, one.message).reason("NotFound");
                return Err(error.hint(format!("update its image yourself, and run: {}", one.fix)));
            }
        }
        snapshot.required_target().map(drop)
    }
}
