//! Reads what is around a target and only adds advice: its migration's Job, its autoscaler, and its
//! namespace's hold and other workloads. What the user may not read is left out.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use belay_engine::{migration::JOB_LABEL, stored::job_in, workload::WorkloadKind};
use futures::{future::join_all, join};
use k8s_openapi::api::{
    autoscaling::v2::HorizontalPodAutoscaler,
    batch::v1::Job,
    core::v1::{Namespace, Pod},
};
use kube::api::ListParams;

use super::{
    Object, Snapshot,
    api::{kind_of, workload_resource},
};
use crate::{
    Cluster,
    facts::{
        autoscaler::AtMaximum,
        left_behind::{LeftBehind, Neighbour, differ, find},
    },
};

/// The Job of a migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MigrationJob {
    pub namespace: String,
    pub name: String,
    pub has_pod: bool,
}

impl Cluster {
    pub(super) async fn job_of(&self, snapshot: &Snapshot) -> Option<MigrationJob> {
        let (status, namespace) = (snapshot.status()?, &snapshot.namespace);
        let conditions = status.conditions.iter().map(|one| &one.message);
        let candidates = status.candidates.iter().filter_map(|one| one.message.as_ref());
        let name = conditions.chain(candidates).find_map(|message| job_in(message))?;
        let own = ListParams::default().labels(&format!("{JOB_LABEL}={name}")).limit(1);
        let (jobs, pods) = (kind_of::<Job>(), kind_of::<Pod>());
        let (job, pods) =
            join!(self.get(&jobs, Some(namespace), name), self.list(&pods, Some(namespace), &own));
        let has_pod = pods.is_ok_and(|pods| !pods.is_empty());
        let is_gone = matches!(job, Ok(None));
        (!is_gone).then(|| MigrationJob {
            namespace: namespace.clone(),
            name: name.to_owned(),
            has_pod,
        })
    }

    pub(super) async fn autoscaler_at_maximum(&self, snapshot: &Snapshot) -> Option<AtMaximum> {
        let workload = snapshot.status()?.workload.as_ref()?;
        let kind = kind_of::<HorizontalPodAutoscaler>();
        let all = self.list(&kind, Some(&snapshot.namespace), &ListParams::default()).await.ok()?;
        all.iter().find_map(|autoscaler| AtMaximum::of(autoscaler, &workload.kind, &workload.name))
    }

    /// Whether the namespace has the annotation `hold`. `None` if it cannot be read.
    pub async fn is_frozen(&self, namespace: &str, prefix: &AnnotationPrefix) -> Option<bool> {
        let found = self.get(&kind_of::<Namespace>(), None, namespace).await.ok()?;
        let hold = found
            .and_then(|one| one.metadata.annotations?.remove(&prefix.key(AnnotationKey::Hold)));
        Some(hold.is_some_and(|hold| hold != "false"))
    }

    /// The workloads of a namespace that ran a target's image, and now run another version than it does.
    pub async fn left_behind(&self, namespace: &str, prefix: &AnnotationPrefix) -> Vec<LeftBehind> {
        let all = ListParams::default();
        let lists = WorkloadKind::FOLLOWABLE.map(async |kind| {
            let listed = self.list(&workload_resource(kind), Some(namespace), &all).await;
            let listed = listed.into_iter().flatten();
            listed.filter_map(|one| Neighbour::of(kind, one, prefix)).collect::<Vec<_>>()
        });
        let workloads: Vec<_> = join_all(lists).await.into_iter().flatten().collect();
        if !differ(&workloads) {
            return Vec::new();
        }
        let releases = self.list(&kind_of::<Release>(), Some(namespace), &all).await;
        let releases = releases.into_iter().flatten().filter_map(|one| Object::read(one).ok());
        find(&workloads, &releases.map(|one| one.value).collect::<Vec<Release>>(), prefix)
    }
}
