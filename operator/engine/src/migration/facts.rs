//! What is read about a migration. Of its template only the images are kept, because environment
//! variables can hold secrets and observations are written to bug reports.

use jiff::Timestamp;
use k8s_openapi::api::{batch::v1 as batch, core::v1::Pod};
use serde::{Deserialize, Serialize};

use crate::{
    annotations::{ContainerName, LiveContainer},
    judge::PodFacts,
    observed::Fact,
    text,
};

const MAX_MESSAGE: usize = 500;

/// Which Job to read, and which CronJob if there is no such Job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    pub job: String,
    pub template: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MigrationFacts {
    /// The answer to the latest query.
    pub answer: Option<(Query, Fact<Found>)>,
    /// The latest write to a Job, if it was refused. It is lost with the process.
    pub refused: Option<RefusedJob>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    pub job: Option<Job>,
    pub template: Option<Template>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedJob {
    pub job: String,
    pub message: String,
    pub at: Timestamp,
}

/// The CronJob that `before` names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Template {
    pub name: String,
    pub resource_version: String,
    pub is_suspended: bool,
    pub containers: Vec<LiveContainer>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Job {
    pub uid: String,
    pub is_owned_by_release: bool,
    pub state: JobState,
    /// What is wrong with its newest pod.
    pub trouble: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum JobState {
    /// Suspended since it was created.
    New,
    /// Somebody suspended it later, which Belay does not undo.
    Suspended,
    Running,
    Succeeded,
    /// Holds the reason of the condition, such as `BackoffLimitExceeded`.
    Failed(String),
}

impl Template {
    pub fn of(cron_job: &batch::CronJob) -> Self {
        let spec = cron_job.spec.as_ref();
        let pod = spec.and_then(|spec| spec.job_template.spec.as_ref()?.template.spec.as_ref());
        let init = pod.into_iter().flat_map(|pod| pod.init_containers.iter().flatten());
        let ordinary = pod.into_iter().flat_map(|pod| &pod.containers);
        let containers = init.map(|one| (true, one)).chain(ordinary.map(|one| (false, one)));
        Self {
            name: cron_job.metadata.name.clone().unwrap_or_default(),
            resource_version: cron_job.metadata.resource_version.clone().unwrap_or_default(),
            is_suspended: spec.and_then(|spec| spec.suspend) == Some(true),
            containers: containers
                .map(|(is_init, one)| LiveContainer {
                    name: ContainerName { is_init, name: one.name.clone() },
                    image: one.image.clone().unwrap_or_default(),
                })
                .collect(),
        }
    }
}

impl Job {
    pub fn of(job: &batch::Job, pods: &[Pod]) -> Self {
        let conditions = job.status.as_ref().and_then(|status| status.conditions.as_deref());
        let holds = |kind: &str| {
            conditions?
                .iter()
                .find(|condition| condition.type_ == kind && condition.status == "True")
        };
        let is_suspended = job.spec.as_ref().and_then(|spec| spec.suspend) == Some(true);
        let state = if holds("Complete").is_some() {
            JobState::Succeeded
        } else if let Some(failed) = holds("Failed") {
            let reason = text::one_line(failed.reason.as_deref().unwrap_or_default(), 100);
            JobState::Failed(reason.unwrap_or_else(|| "Failed".to_owned()))
        } else if !is_suspended {
            JobState::Running
        } else if job.metadata.generation == Some(1) {
            JobState::New
        } else {
            JobState::Suspended
        };
        let mut owners = job.metadata.owner_references.iter().flatten();
        let newest = pods.iter().map(|pod| PodFacts::of(pod, true)).max_by_key(|pod| pod.created);
        Self {
            uid: job.metadata.uid.clone().unwrap_or_default(),
            is_owned_by_release: owners.any(|owner| {
                owner.kind == "Release"
                    && owner.api_version.split('/').next() == Some(belay_api::GROUP)
            }),
            state,
            trouble: newest.as_ref().and_then(trouble),
        }
    }
}

fn trouble(pod: &PodFacts) -> Option<String> {
    let exited = pod.containers.iter().find_map(|container| {
        let exit = container.exit.as_ref().filter(|exit| exit.code != 0)?;
        let reason = exit.reason.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
        let message = exit.message.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
        Some(format!("exit code {}{reason}{message}", exit.code))
    });
    let waiting = || {
        let mut waiting = pod.containers.iter().filter(|container| container.waiting.is_some());
        waiting.find_map(|one| one.summary()).map(|(word, details)| format!("{word}: {details}"))
    };
    let cause = exited.or_else(waiting).or_else(|| pod.unschedulable.clone())?;
    text::one_line(&format!("pod {}: {cause}", pod.name), MAX_MESSAGE)
}
