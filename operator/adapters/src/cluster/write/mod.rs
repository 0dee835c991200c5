//! Carries out each step of a plan as one write with a precondition.

mod apply;
mod job;
mod pause;
#[cfg(test)]
mod pause_tests;
mod records;
mod target;
#[cfg(test)]
mod tests;

use std::time::Duration;

use belay_api::{
    AnnotationPrefix, AutomatedRollbackPolicy, Release, Rollback,
    annotations::AnnotationKey::{self, SavedStatus},
    names,
};
use belay_engine::{
    observed::{Refusal, WorkloadFacts},
    plan::{RecordKind, Step},
    settings::Settings,
    slim::Pod,
    workload::WorkloadObject,
};
use kube::Client;

use super::{AnalysisRun, PauseKeys, ScaledObject, WriteError, send::Sender};
use crate::clock::Clock;

/// The field managers and annotation keys that the operator writes with.
#[derive(Debug, Clone)]
pub struct WriterSettings {
    pub prefix: AnnotationPrefix,
    /// The field manager of images and of the `release` annotation.
    pub field_manager: String,
    pub pause: PauseKeys,
    /// The timeout of one request. The API server gives up on a write after 34 s.
    pub timeout: Duration,
}

impl Default for WriterSettings {
    fn default() -> Self {
        Self {
            prefix: AnnotationPrefix::default(),
            field_manager: names::IMAGE_FIELD_MANAGER.to_owned(),
            pause: PauseKeys::of(&Settings::default()),
            timeout: Duration::from_secs(40),
        }
    }
}

/// The target that a step belongs to.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    pub namespace: &'a str,
    /// The target name, which is the name of the ReleaseTarget.
    pub target: &'a str,
    /// The workload, unless it is gone. [`Step::Apply`] and [`Writer::write_target`] need it.
    pub workload: Option<&'a WorkloadFacts>,
}

/// The result of a step. Objects are the API server's response, for the caller's cache.
#[derive(Debug, Clone, PartialEq)]
pub enum Done {
    /// A Release was created or updated.
    Release(Box<Release>),
    /// A Rollback was created or updated.
    Rollback(Box<Rollback>),
    Target(Box<belay_api::ReleaseTarget>),
    /// A policy's status was written.
    Policy(Box<AutomatedRollbackPolicy>),
    /// An AnalysisRun was created.
    AnalysisRun(Box<AnalysisRun>),
    /// The Job of a migration exists, or was started.
    Job,
    /// The object already exists. The next reconcile checks whether it is the expected one.
    Exists,
    /// The images and the annotation were applied.
    Applied {
        workload: Box<WorkloadObject>,
        /// Describes how the fields that our manager now owns differ from the applied ones, if they
        /// do.
        surprise: Option<String>,
    },
    /// Annotations of a workload were set or removed.
    Annotated(Box<WorkloadObject>),
    /// The pause of a ScaledObject was claimed, dropped or removed.
    Paused(Box<ScaledObject>),
    /// The apply was rejected for a reason that the next plan needs to know.
    Refused(Refusal),
    /// The object was deleted, or was already gone.
    Deleted,
}

/// Carries out the steps of plans.
#[derive(Debug, Clone)]
pub struct Writer {
    sender: Sender,
    settings: WriterSettings,
}

impl Writer {
    /// `clock` must give the API server's time, from which throttling delays are measured.
    pub fn new(client: Client, clock: Clock, settings: WriterSettings) -> Self {
        Self { sender: Sender::new(client, clock, settings.timeout), settings }
    }

    /// Carries out one step with exactly one request, and never retries.
    ///
    /// # Errors
    /// [`WriteError`], whose [`Class`](super::Class) says whether to retry. After
    /// [`Class::Transient`](super::Class::Transient), the write may have been committed.
    pub async fn act(&self, place: Place<'_>, step: &Step) -> Result<Done, WriteError> {
        match step {
            Step::CreateRelease(release) => {
                Ok(self.create(place, &**release).await?.map_or(Done::Exists, Done::Release))
            }
            Step::CreateRollback(rollback) => {
                Ok(self.create(place, &**rollback).await?.map_or(Done::Exists, Done::Rollback))
            }
            Step::ReleaseStatus { name, from, status } => {
                self.write_status(place, name, from, status).await.map(Done::Release)
            }
            Step::RollbackStatus { name, from, status } => {
                self.write_status(place, name, from, status).await.map(Done::Rollback)
            }
            Step::BlockRelease { name, from, value } => self
                .annotate(place, name, from, AnnotationKey::Blocked, Some(value))
                .await
                .map(Done::Release),
            Step::SaveStatus { kind: RecordKind::Release, name, from, value } => {
                self.annotate(place, name, from, SavedStatus, Some(value)).await.map(Done::Release)
            }
            Step::SaveStatus { kind: RecordKind::Rollback, name, from, value } => {
                self.annotate(place, name, from, SavedStatus, Some(value)).await.map(Done::Rollback)
            }
            Step::Annotate { kind: RecordKind::Release, name, from, key, value } => {
                self.annotate(place, name, from, *key, Some(value)).await.map(Done::Release)
            }
            Step::Annotate { kind: RecordKind::Rollback, name, from, key, value } => {
                self.annotate(place, name, from, *key, Some(value)).await.map(Done::Rollback)
            }
            Step::MarkActive { name, from, active } => self
                .annotate(place, name, from, AnnotationKey::Active, active.then_some("true"))
                .await
                .map(Done::Release),
            Step::PolicyStatus { name, from, status } => {
                self.write_status(place, name, from, status).await.map(Done::Policy)
            }
            Step::CreateAnalysisRun(run) => {
                let name = run["metadata"]["name"].as_str().unwrap_or_default();
                Ok(self.post(place, name, run).await?.map_or(Done::Exists, Done::AnalysisRun))
            }
            Step::WriteJob(write) => self.write_job(place, write).await,
            Step::RecordMigration { name, from, value } => self
                .annotate(place, name, from, AnnotationKey::Migration, Some(value))
                .await
                .map(Done::Release),
            Step::Apply(intent) => self.apply(place, intent, false).await,
            Step::AnnotateWorkload { kind, name, from, annotations } => {
                self.annotate_workload(place, kind, name, from, annotations).await
            }
            Step::ClaimPause(intent) => self.claim_pause(place, intent).await,
            Step::DropPause { scaled_object, from } => {
                self.drop_pause(place, scaled_object, from).await
            }
            Step::RemovePause { scaled_object, from, marks } => {
                self.remove_pause(place, scaled_object, from, marks).await
            }
            Step::DeleteRelease { name, from } => {
                self.delete::<Release>(place, name, &from.uid, Some(&from.resource_version)).await
            }
            Step::DeleteRollback { name, from } => {
                self.delete::<Rollback>(place, name, &from.uid, Some(&from.resource_version)).await
            }
            Step::DeletePod { name, uid } => self.delete::<Pod>(place, name, uid, None).await,
            Step::RecordSightings { uid, value } => {
                // Only the leader writes this annotation, so the patch needs no resourceVersion.
                // With one, every change of the status would make it fail.
                let key = self.settings.prefix.key(AnnotationKey::Sightings);
                let metadata = serde_json::json!({ "uid": uid, "annotations": { key: value } });
                let patch = serde_json::json!({ "metadata": metadata });
                self.merge("annotate", place, place.target, &patch).await.map(Done::Target)
            }
            Step::DeleteTarget { uid } => {
                self.delete::<belay_api::ReleaseTarget>(place, place.target, uid, None).await
            }
        }
    }
}
