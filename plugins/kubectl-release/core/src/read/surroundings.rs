//! Reads the objects around a target: its migration's Job, its Events, its autoscaler, its
//! namespace, and the other workloads there. They only add advice, so what the user may not read is
//! left out.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, target::Gate};
use belay_engine::{
    annotations::{annotation, stops_updates},
    judge::ReplicaFailure,
    migration::{JOB_LABEL, first_job_name},
    workload::WorkloadKind,
};
use futures::{future::join_all, join};
use k8s_openapi::api::{
    autoscaling::v2::HorizontalPodAutoscaler,
    batch::v1::Job,
    core::v1::{Event, Namespace, Pod},
    events,
};
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams},
};

use super::api::{api_resource, workload_resource};
use crate::{
    Cluster,
    facts::{
        autoscaler::AtMaximum,
        failed_mount::{FAILED_MOUNT, may_wait_for_volume},
        left_behind::{self, LeftBehind, Neighbour, histories_for, past_images, versions_differ},
        live::parse_workload,
        obstacle::is_stopped_by_migration,
        snapshot::{MigrationJob, Snapshot},
    },
};

/// How many workloads that are left behind one target shows. `status` without a name lists all.
const MAX_LEFT_BEHIND: usize = 5;

impl Cluster {
    pub(super) async fn add_surroundings(&self, snapshot: &mut Snapshot) {
        // The operator reads a freeze under the prefix that it has recorded in the status, whatever
        // `--annotation-prefix` says.
        let prefix_flag = None;
        let prefix = snapshot.prefix(prefix_flag);
        let (job, pod_refusal, failed_mounts, is_frozen) = join!(
            self.read_migration_job(snapshot, &prefix),
            self.find_pod_refusal(snapshot),
            self.list_failed_mounts(snapshot),
            self.is_frozen(&snapshot.namespace, &prefix)
        );
        snapshot.migration_job = job;
        snapshot.pod_refusal = pod_refusal;
        snapshot.failed_mounts = failed_mounts;
        snapshot.is_frozen = is_frozen == Some(true);
    }

    pub(super) async fn add_neighbours(&self, snapshot: &mut Snapshot) {
        let prefix_flag = None;
        let prefix = snapshot.prefix(prefix_flag);
        (snapshot.autoscaler_at_maximum, snapshot.left_behind) = join!(
            self.find_autoscaler_at_maximum(snapshot),
            self.find_left_behind(&snapshot.namespace, Some(&snapshot.name), &prefix),
        );
        snapshot.left_behind.retain(|workload| workload.concerns(&snapshot.name));
        snapshot.left_behind.truncate(MAX_LEFT_BEHIND);
    }

    /// Returns the newest Job that migrates to one of the waiting versions.
    async fn read_migration_job(
        &self,
        snapshot: &Snapshot,
        prefix: &AnnotationPrefix,
    ) -> Option<MigrationJob> {
        let status = snapshot.status()?;
        if !is_stopped_by_migration(status) {
            return None;
        }
        let group = annotation(&snapshot.workload()?.metadata, prefix, AnnotationKey::Group);
        let tags = status
            .candidates
            .iter()
            .filter(|candidate| candidate.known_gate() != Some(Gate::Lower));
        let names: Vec<_> =
            tags.map(|candidate| first_job_name(&snapshot.name, group, &candidate.tag)).collect();

        let namespace = &snapshot.namespace;
        let migrations = ListParams::default().labels(&prefix.key(AnnotationKey::Migration));
        let mut jobs =
            self.list(&api_resource::<Job>(), Some(namespace), &migrations).await.ok()?;
        jobs.retain(|job| names.iter().any(|name| job.name_any().starts_with(name)));
        let (_, name) = jobs.iter().map(|job| (job.creation_timestamp(), job.name_any())).max()?;

        let pods_of_job = ListParams::default().labels(&format!("{JOB_LABEL}={name}")).limit(1);
        let pods = self.list(&api_resource::<Pod>(), Some(namespace), &pods_of_job).await;
        let has_pod = pods.is_ok_and(|pods| !pods.is_empty());
        Some(MigrationJob { namespace: namespace.clone(), name, has_pod })
    }

    /// A StatefulSet reports only in an Event that its pod was refused.
    pub(super) async fn find_pod_refusal(&self, snapshot: &Snapshot) -> Option<ReplicaFailure> {
        let object = snapshot.workload()?;
        let workload = parse_workload(object);
        let rollout = workload.rollout_facts();
        if workload.kind != WorkloadKind::StatefulSet
            || rollout.replicas >= rollout.desired_replicas
        {
            return None;
        }

        // The role `view` may read Events only in the core group.
        let kind = api_resource::<Event>();
        let params = ListParams::default().fields(&format!("involvedObject.uid={}", object.uid()?));
        let parse = |object: DynamicObject| {
            let event: Event = object.try_parse().ok()?;
            Some(events::v1::Event {
                reason: event.reason,
                note: event.message,
                event_time: event.event_time,
                deprecated_last_timestamp: event.last_timestamp,
                ..events::v1::Event::default()
            })
        };
        let events = self.list_as(&kind, Some(&snapshot.namespace), params, parse).await.ok()?;
        ReplicaFailure::from_events(&events)
    }

    pub(super) async fn list_failed_mounts(&self, snapshot: &Snapshot) -> Vec<Event> {
        if !snapshot.pods.items().iter().any(may_wait_for_volume) {
            return Vec::new();
        }

        let kind = api_resource::<Event>();
        let params = ListParams::default().fields(&format!("reason={FAILED_MOUNT}"));
        let parse = |object: DynamicObject| object.try_parse().ok();
        self.list_as(&kind, Some(&snapshot.namespace), params, parse).await.unwrap_or_default()
    }

    async fn find_autoscaler_at_maximum(&self, snapshot: &Snapshot) -> Option<AtMaximum> {
        let workload = snapshot.status()?.workload.as_ref()?;
        let kind = api_resource::<HorizontalPodAutoscaler>();
        let autoscalers =
            self.list(&kind, Some(&snapshot.namespace), &ListParams::default()).await.ok()?;
        autoscalers.iter().find_map(|autoscaler| {
            AtMaximum::from_autoscaler(autoscaler, &workload.kind, &workload.name)
        })
    }

    /// Whether the namespace has the annotation `hold` with a value other than `false`. Returns
    /// `None` if the namespace cannot be read.
    pub async fn is_frozen(&self, namespace: &str, prefix: &AnnotationPrefix) -> Option<bool> {
        let object = self.get(&api_resource::<Namespace>(), None, namespace).await.ok()?;
        let annotations = object.and_then(|object| object.metadata.annotations).unwrap_or_default();
        let hold = annotations.get(&prefix.key(AnnotationKey::Hold));
        Some(hold.is_some_and(|hold| stops_updates(hold)))
    }

    /// Finds the workloads of a namespace that ran a target's image, and now run another version.
    /// With a `name`, it reads only the few Releases that matter to that target or workload.
    pub async fn find_left_behind(
        &self,
        namespace: &str,
        name: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> Vec<LeftBehind> {
        let lists = WorkloadKind::FOLLOWABLE.map(async |kind| {
            let parse = |object| Neighbour::from_object(kind, object, prefix);
            self.list_as(&workload_resource(kind), Some(namespace), ListParams::default(), parse)
                .await
        });
        let workloads: Vec<_> = join_all(lists).await.into_iter().flatten().flatten().collect();

        let mut queries = Vec::new();
        if let Some(name) = name {
            // For a note, the API server's cache is recent enough.
            queries.extend(histories_for(&workloads, name).into_iter().map(|target| {
                ListParams::default().fields(&format!("config.targetName={target}")).match_any()
            }));
        } else if versions_differ(&workloads) {
            queries.push(ListParams::default());
        }

        let kind = api_resource::<Release>();
        let parse = |object: DynamicObject| {
            object.try_parse().map(|release| past_images(&release)).unwrap_or_default()
        };
        let lists =
            queries.into_iter().map(|params| self.list_as(&kind, Some(namespace), params, parse));
        let ran: Vec<_> = join_all(lists).await.into_iter().flatten().flatten().collect();
        left_behind::find(&workloads, &ran, prefix)
    }
}
