//! The observed state of a migration. Only the images of its template are kept, because environment
//! variables can hold secrets and observations end up in bug reports.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, conditions::ConditionStatus};
use jiff::Timestamp;
use k8s_openapi::{
    api::{batch::v1::JobCondition, events::v1::Event},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde::{Deserialize, Serialize};

use super::{JOB_INFIX, trouble};
use crate::{
    annotations::{LiveContainer, annotation},
    slim::{self, Pod},
    support::{fact::Fact, text},
    workload::TemplatePodSpec,
};

/// The label in which the Job controller names a pod's Job. It stays on the pod after the Job is
/// deleted.
pub const JOB_LABEL: &str = "batch.kubernetes.io/job-name";
/// Kueue decides when a Job with this label starts, and suspends the Job again if anyone else
/// starts it.
const QUEUE_LABEL: &str = "kueue.x-k8s.io/queue-name";
/// The longest reason of a failed Job that is kept.
const MAX_REASON: usize = 100;

/// Which Job to read, and which CronJob if there is no such Job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationQuery {
    pub job: String,
    pub template: Option<String>,
    /// The chart's own migration, which the last Helm upgrade has announced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm_job: Option<String>,
}

/// What the operator has read of a target's migration, and what it could not write.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MigrationFacts {
    /// The latest query, with its answer.
    pub answer: Option<(MigrationQuery, Fact<MigrationObjects>)>,
    /// The latest write to a Job, if it was refused. It is lost with the process.
    #[serde(rename = "refused")]
    pub refused_write: Option<RefusedJob>,
}

/// The objects that a [`MigrationQuery`] has found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MigrationObjects {
    pub job: Option<JobFacts>,
    pub template: Option<MigrationTemplate>,
    /// A pod of an earlier migration. Belay looks for one only until this migration's Job has
    /// started.
    #[serde(rename = "earlier")]
    pub earlier_pod: Option<EarlierPod>,
    /// The query's `helm_job`, if that exists. Belay looks for it at the same times.
    pub helm_job: Option<HelmJob>,
}

/// The Job with which a Helm upgrade migrates. An earlier upgrade may have left it behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HelmJob {
    pub created: Timestamp,
    pub has_ended: bool,
}

/// A pod of an earlier migration that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierPod {
    pub name: String,
    /// The end of its grace period, or else its creation.
    pub since: Timestamp,
}

/// A write to a Job that the API server has refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedJob {
    pub job: String,
    pub message: String,
    pub at: Timestamp,
}

/// The CronJob that the workload's annotation `before` names. It is the template for the Job of
/// each migration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationTemplate {
    pub name: String,
    pub resource_version: String,
    pub is_suspended: bool,
    pub containers: Vec<LiveContainer>,
    /// Its annotation `container`.
    #[serde(rename = "named")]
    pub container_annotation: Option<String>,
}

/// The Job of a migration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct JobFacts {
    pub uid: String,
    pub is_owned_by_release: bool,
    pub state: JobState,
    pub pod: PodState,
    /// What is wrong with its pods, or why it has none.
    pub trouble: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum JobState {
    /// Suspended since it was created.
    #[default]
    New,
    /// Somebody suspended it later, which Belay does not undo.
    Suspended,
    /// Suspended until Kueue admits it to this queue.
    Queued(String),
    Running,
    Succeeded,
    /// Holds the reason of the condition, such as `BackoffLimitExceeded`.
    Failed(String),
}

/// Whether the Job of a migration has a pod.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PodState {
    #[default]
    Unknown,
    Exists,
    /// There is none, or it is being deleted.
    Missing,
    /// The API server refuses to create it.
    Refused,
}

impl HelmJob {
    pub fn from_job(job: &slim::Job) -> Self {
        Self {
            created: job.metadata.creation_timestamp.as_ref().map_or(Timestamp::MIN, |time| time.0),
            has_ended: matches!(job_state(job), JobState::Succeeded | JobState::Failed(_)),
        }
    }
}

impl EarlierPod {
    /// Among the unfinished pods of all Jobs, finds one from a migration of the same group or
    /// target as `job`.
    pub fn find_among<'p>(
        job: &str,
        mut pods: impl Iterator<Item = &'p ObjectMeta>,
    ) -> Option<Self> {
        let owner = group_or_target(job)?;
        let pod = pods.find(|pod| {
            let job_of_pod = pod.labels.as_ref().and_then(|labels| labels.get(JOB_LABEL));
            job_of_pod.and_then(|job| group_or_target(job)) == Some(owner)
        })?;

        let since = pod.deletion_timestamp.as_ref().or(pod.creation_timestamp.as_ref());
        Some(Self {
            name: pod.name.clone().unwrap_or_default(),
            since: since.map_or(Timestamp::MIN, |time| time.0),
        })
    }
}

/// The part of a migration's Job name that is the same for every release.
fn group_or_target(job: &str) -> Option<&str> {
    job.rsplit_once(JOB_INFIX).map(|(stem, _)| stem)
}

impl MigrationTemplate {
    pub fn from_cron_job(cron_job: &slim::CronJob, prefix: &AnnotationPrefix) -> Self {
        let job = &cron_job.spec.job_template;
        Self {
            name: cron_job.metadata.name.clone().unwrap_or_default(),
            resource_version: cron_job.metadata.resource_version.clone().unwrap_or_default(),
            is_suspended: cron_job.spec.suspend,
            containers: job.spec.pod().map(TemplatePodSpec::containers).unwrap_or_default(),
            container_annotation: named_containers(&cron_job.metadata, prefix)
                .or_else(|| named_containers(&job.metadata, prefix))
                .map(str::to_owned),
        }
    }
}

fn named_containers<'m>(metadata: &'m ObjectMeta, prefix: &AnnotationPrefix) -> Option<&'m str> {
    annotation(metadata, prefix, AnnotationKey::Container)
}

impl JobFacts {
    /// Reads the Job alone. `with_pods` and `with_events` add what its pods and events show.
    pub fn from_job(job: &slim::Job) -> Self {
        let mut owners = job.metadata.owner_references.iter().flatten();
        Self {
            uid: job.metadata.uid.clone().unwrap_or_default(),
            is_owned_by_release: owners.any(|owner| {
                owner.kind == "Release"
                    && owner.api_version.split('/').next() == Some(belay_api::GROUP)
            }),
            state: job_state(job),
            ..Self::default()
        }
    }

    /// Reads the Job and its pods. The Job's annotation `container` tells the migration's own
    /// containers from sidecars.
    pub fn with_pods(job: &slim::Job, pods: &[Pod], prefix: &AnnotationPrefix) -> Self {
        let exists = pods.iter().any(|pod| pod.metadata.deletion_timestamp.is_none());
        Self {
            pod: if exists { PodState::Exists } else { PodState::Missing },
            trouble: trouble::describe_pods(pods, named_containers(&job.metadata, prefix)),
            ..Self::from_job(job)
        }
    }

    /// Adds why the Job's pod was not created, which only its events say.
    #[must_use]
    pub fn with_events(self, events: &[Event]) -> Self {
        match trouble::describe_refusal(events) {
            Some(refusal) => Self { pod: PodState::Refused, trouble: Some(refusal), ..self },
            None => self,
        }
    }
}

fn job_state(job: &slim::Job) -> JobState {
    if true_condition(job, "Complete").is_some() {
        return JobState::Succeeded;
    }
    if let Some(failed) = true_condition(job, "Failed") {
        let reason = text::one_line(failed.reason.as_deref().unwrap_or_default(), MAX_REASON);
        return JobState::Failed(reason.unwrap_or_else(|| "Failed".to_owned()));
    }
    if !job.spec.suspend {
        return JobState::Running;
    }

    let queue = job.metadata.labels.as_ref().and_then(|labels| labels.get(QUEUE_LABEL));
    match queue {
        Some(queue) if !queue.is_empty() => JobState::Queued(queue.clone()),
        // Starting a Job changes its spec, so one that was ever started has a later generation.
        _ if job.metadata.generation == Some(1) => JobState::New,
        _ => JobState::Suspended,
    }
}

fn true_condition<'j>(job: &'j slim::Job, kind: &str) -> Option<&'j JobCondition> {
    let mut conditions = job.status.conditions.iter().flatten();
    conditions.find(|condition| {
        condition.type_ == kind
            && ConditionStatus::from_text(&condition.status) == ConditionStatus::True
    })
}
