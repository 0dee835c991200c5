//! The migration that runs before a release: one Job for each group and release.
//!
//! The Job is created suspended, recorded on the Release, and only then started. A Job that
//! vanishes before the record never ran, so creating it again is safe. One that vanishes afterwards
//! may have run, so it counts as failed. No crash or deletion can therefore run a migration twice.

mod facts;
mod images;
#[cfg(test)]
mod tests;
mod trouble;

use belay_api::{Release, Signature, annotations::AnnotationKey, names::is_dns1123_subdomain};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

pub use self::{
    facts::{
        EarlierPod, HelmJob, JOB_LABEL, JobFacts, JobState, MigrationFacts, MigrationObjects,
        MigrationQuery, MigrationTemplate, PodState, RefusedJob,
    },
    images::{MigrationTags, TagChange},
};
use crate::{
    annotations::{LiveContainer, TargetSettings},
    settings::Settings,
    stored::{
        announced::Announced,
        migration::{MigrationOutcome, MigrationRecord},
    },
    support::{message::Message, time},
};

/// Separates the group or target from the release in a Job's name.
const JOB_INFIX: &str = "-migrate-";
/// The longest part of a Job's name before [`JOB_INFIX`], so that the whole name fits in a label.
const MAX_STEM: usize = 32;
/// How often a running Job is read. Jobs are not watched, so they cost nothing at rest.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(2);
/// How long Helm may take from the announcement of an upgrade until it has created a hook.
const TIME_TO_CREATE_JOB: SignedDuration = SignedDuration::from_secs(15);
/// The same for a hook that comes after the rollout, for which Helm waits this long by default.
const TIME_TO_CREATE_LATE_JOB: SignedDuration = SignedDuration::from_mins(5);

/// A write to the Job of a migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum JobWrite {
    /// Create the Job, suspended, from this version of the template.
    Create {
        job: String,
        template: MigrationTemplate,
        /// The containers that get the release's image.
        images: Vec<LiveContainer>,
        /// The Release that owns the Job, so that both are removed together.
        release: String,
        release_uid: String,
    },
    /// Unsuspend the Job.
    Start { job: String, uid: String },
}

impl JobWrite {
    pub fn job(&self) -> &str {
        let (Self::Create { job, .. } | Self::Start { job, .. }) = self;
        job
    }
}

/// What to do next about a migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MigrationStep {
    /// Wait for the first answer to the query.
    Read,
    Write(JobWrite),
    /// Write this record to the Release.
    Store(MigrationRecord),
    /// The Job runs, or its state is unknown.
    Wait(String),
    /// The Job runs for longer than the target's deadline.
    Overdue(String),
    /// Somebody must correct something first.
    CannotStart(Message),
    /// The API server has refused to create or start the Job, with this answer.
    Refused(String),
}

/// A decision, and the read that keeps it current.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MigrationDecision {
    pub next: MigrationStep,
    pub query: MigrationQuery,
    /// When to read again. `None` means immediately.
    pub read_at: Option<Timestamp>,
}

/// The migration of one target to one release.
#[derive(Debug, Clone)]
pub struct Migration<'a> {
    pub namespace: &'a str,
    pub target: &'a TargetSettings,
    pub release: &'a Release,
    /// The release's tag.
    pub tag: &'a str,
    pub facts: &'a MigrationFacts,
    /// The last Helm upgrade or rollback.
    pub announced: Option<Announced>,
    pub settings: &'a Settings,
    pub now: Timestamp,
}

/// The name of the Job for a version. All members of a group arrive at the same one.
pub(crate) fn job_name(target: &TargetSettings, tag: &str, attempt: u32) -> String {
    let first = first_job_name(target.target.as_str(), target.group.as_deref(), tag);
    if attempt > 1 { format!("{first}-{attempt}") } else { first }
}

/// The name of the Job that first migrates to a version. Later attempts append their number.
pub fn first_job_name(target: &str, group: Option<&str>, tag: &str) -> String {
    // The kind is hashed too, so that a group and a target of the same name get different Jobs.
    let (kind, name) = match group {
        Some(group) => ("group", group),
        None => ("target", target),
    };
    let hash = Signature::of(name, [(kind, tag)]);

    let stem = format!("{name:.MAX_STEM$}").replace('.', "-");
    format!("{stem}{JOB_INFIX}{hash}")
}

impl Migration<'_> {
    /// The name of an attempt's Job, which is the same for every member of a group. It is short
    /// enough for the label `job-name`.
    pub fn job_name(&self, attempt: u32) -> String {
        job_name(self.target, self.tag, attempt)
    }

    /// Decides the next step of an attempt that the Release has no record of yet.
    pub fn begin(
        &self,
        template: &str,
        attempt: u32,
        tags: MigrationTags<'_>,
    ) -> MigrationDecision {
        let query = self.query(self.job_name(attempt), Some(template));
        self.decide(query, |name, objects| match &objects.job {
            Some(job) => self.next_for_unrecorded_job(name, job, attempt, objects),
            None => self.next_without_job(name, template, tags, objects),
        })
    }

    /// Decides the next step while the Release's record says that the Job is running.
    pub fn follow(&self, record: &MigrationRecord) -> MigrationDecision {
        let query = self.query(record.job.clone(), None);
        self.decide(query, |name, objects| self.next_for_recorded_job(record, name, objects))
    }

    fn query(&self, job: String, template: Option<&str>) -> MigrationQuery {
        // People can edit the announcement, and Belay reads the Job by this name.
        let helm_job = self.announced.as_ref().and_then(|announced| announced.job.clone());
        let helm_job = helm_job.filter(|name| is_dns1123_subdomain(name));
        MigrationQuery { job, template: template.map(str::to_owned), helm_job }
    }

    fn next_without_job(
        &self,
        name: &str,
        cron_job: &str,
        tags: MigrationTags<'_>,
        objects: &MigrationObjects,
    ) -> MigrationStep {
        let Some(template) = &objects.template else {
            return self.unsuitable_template(cron_job, "does not exist");
        };
        if let Some(wait) = self.wait_for_other_migration(objects) {
            return wait;
        }
        self.create_job(name, template, tags)
    }

    fn next_for_unrecorded_job(
        &self,
        name: &str,
        job: &JobFacts,
        attempt: u32,
        objects: &MigrationObjects,
    ) -> MigrationStep {
        if !job.is_owned_by_release {
            return MigrationStep::CannotStart(Message::with_advice(
                format!("a Job {name} exists that Belay did not create"),
                "delete that Job if nobody needs it",
            ));
        }
        if let Some(wait) = self.wait_for_other_migration(objects) {
            return wait;
        }

        MigrationStep::Store(MigrationRecord {
            job: name.to_owned(),
            uid: job.uid.clone(),
            attempt,
            since: self.now,
            outcome: MigrationOutcome::Running,
            trouble: None,
        })
    }

    fn next_for_recorded_job(
        &self,
        record: &MigrationRecord,
        name: &str,
        objects: &MigrationObjects,
    ) -> MigrationStep {
        let Some(job) = objects.job.as_ref().filter(|job| job.uid == record.uid) else {
            let state = "was deleted before Belay saw its result";
            let message = describe_job(name, state, record.trouble.as_deref());
            return self.store_outcome(record, MigrationOutcome::Failed(message));
        };

        // Once the pod is gone, only the record says what was wrong with it.
        let trouble = if job.trouble.is_some() || job.pod == PodState::Exists {
            job.trouble.as_deref()
        } else {
            record.trouble.as_deref()
        };
        let describe = |state: &str| describe_job(name, state, trouble);

        let message = match (&job.state, job.pod) {
            (JobState::Succeeded, _) => {
                return self.store_outcome(record, MigrationOutcome::Succeeded);
            }
            (JobState::Failed(reason), pod) => {
                let has_left_no_trace = pod == PodState::Missing && trouble.is_none();
                let remark = if has_left_no_trace { ", and its pod is gone" } else { "" };
                let message = describe(&format!("failed ({reason}){remark}"));
                return self.store_outcome(record, MigrationOutcome::Failed(message));
            }
            // Tenants can edit the record, so check that it names the Job that Belay would have
            // created.
            (JobState::New, _)
                if job.is_owned_by_release && name == self.job_name(record.attempt) =>
            {
                let start = JobWrite::Start { job: name.to_owned(), uid: job.uid.clone() };
                return self
                    .wait_for_other_migration(objects)
                    .unwrap_or_else(|| self.write_unless_refused(start));
            }
            // Store the pod's problem now, because the pod may be gone by the time the Job fails.
            _ if trouble != record.trouble.as_deref() => {
                let trouble = trouble.map(str::to_owned);
                return MigrationStep::Store(MigrationRecord { trouble, ..record.clone() });
            }
            (JobState::New | JobState::Suspended, _) => describe("is suspended"),
            (JobState::Queued(queue), _) => {
                describe(&format!("waits until Kueue admits it to the queue {queue}"))
            }
            (JobState::Running, PodState::Refused) => {
                return MigrationStep::CannotStart(describe("has no pod").into());
            }
            (JobState::Running, PodState::Missing) => describe("has no pod"),
            (JobState::Running, PodState::Exists | PodState::Unknown) => describe("is running"),
        };
        self.wait(record.since, message)
    }

    /// Stores how the attempt has ended.
    fn store_outcome(&self, record: &MigrationRecord, outcome: MigrationOutcome) -> MigrationStep {
        MigrationStep::Store(MigrationRecord {
            outcome,
            since: self.now,
            trouble: None,
            ..record.clone()
        })
    }

    /// Waits for the Job of a Helm upgrade, and for any pod of an earlier migration. The pod of a
    /// deleted Job keeps running through its grace period, and an orphaned pod runs until it ends.
    fn wait_for_other_migration(&self, objects: &MigrationObjects) -> Option<MigrationStep> {
        if let Some(wait) = self.wait_for_helm(objects) {
            return Some(wait);
        }

        let EarlierPod { name, since } = objects.earlier_pod.as_ref()?;
        let message =
            format!("the migration waits until {name}, a pod of an earlier migration, is gone");
        Some(self.wait(*since, message))
    }

    /// A Helm upgrade runs the chart's migration again, and creates that Job only after its
    /// announcement.
    fn wait_for_helm(&self, objects: &MigrationObjects) -> Option<MigrationStep> {
        let Announced { time, job, is_job_late, .. } = self.announced.as_ref()?;
        let since = Timestamp::from_second(*time).ok()?;
        let limit = if *is_job_late { TIME_TO_CREATE_LATE_JOB } else { TIME_TO_CREATE_JOB };
        let may_come = self.now.duration_since(since).abs() < limit
            && objects.helm_job.is_none_or(|job| job.created <= since);
        let is_running = objects.helm_job.is_some_and(|job| !job.has_ended);
        let message =
            format!("the migration waits for the Job {} of a Helm upgrade", job.as_ref()?);
        (may_come || is_running).then(|| self.wait(since, message))
    }

    fn wait(&self, since: Timestamp, message: String) -> MigrationStep {
        let deadline = self.target.deadline;
        if self.now < time::after(since, deadline) {
            MigrationStep::Wait(message)
        } else {
            MigrationStep::Overdue(format!("{message}; it has not ended within {deadline}"))
        }
    }

    /// Calls `choose` with the Job's name and the answer to `query`, once there is such an answer.
    fn decide(
        &self,
        query: MigrationQuery,
        choose: impl FnOnce(&str, &MigrationObjects) -> MigrationStep,
    ) -> MigrationDecision {
        if !self.settings.migrations {
            let key = self.settings.prefix.key(AnnotationKey::Before);
            let message = format!(
                "{key} needs a Job, which this operator may not run; ask the cluster admin to set \
                 Belay's value migrations.enabled"
            );
            return MigrationDecision {
                next: MigrationStep::CannotStart(message.into()),
                query,
                read_at: None,
            };
        }

        let answer = match &self.facts.answer {
            Some((asked, answer)) if *asked == query => answer,
            _ => return MigrationDecision { next: MigrationStep::Read, query, read_at: None },
        };

        let next = match answer.get() {
            Ok(objects) => choose(&query.job, objects),
            Err(reason) => {
                MigrationStep::Wait(format!("the state of the migration is unknown: {reason}"))
            }
        };

        // A problem that needs a person will not clear within seconds, so it is read less often.
        let due = match next {
            MigrationStep::CannotStart(_)
            | MigrationStep::Refused(_)
            | MigrationStep::Overdue(_) => {
                time::after(answer.read_time(), self.settings.timings.attempt_delay)
            }
            _ => time::after_signed(answer.read_time(), POLL_INTERVAL),
        };
        let read_at = if self.now < due { Some(due) } else { None };
        MigrationDecision { next, query, read_at }
    }

    fn unsuitable_template(&self, template: &str, problem: &str) -> MigrationStep {
        let namespace = self.namespace;
        let message =
            format!("the migration's template, CronJob {namespace}/{template}, {problem}");
        MigrationStep::CannotStart(message.into())
    }

    fn create_job(
        &self,
        job: &str,
        template: &MigrationTemplate,
        tags: MigrationTags<'_>,
    ) -> MigrationStep {
        // The CronJob is only a template. Unless it is suspended, it also runs on its schedule.
        if !template.is_suspended {
            let problem = "is not suspended; set its spec.suspend to true";
            return self.unsuitable_template(&template.name, problem);
        }

        let key = self.settings.prefix.key(AnnotationKey::Container);
        let images = match images::updated_containers(template, tags, &key) {
            Ok(images) => images,
            Err(problem) => return self.unsuitable_template(&template.name, &problem.to_string()),
        };

        self.write_unless_refused(JobWrite::Create {
            job: job.to_owned(),
            template: template.clone(),
            images,
            release: self.release.metadata.name.clone().unwrap_or_default(),
            release_uid: self.release.metadata.uid.clone().unwrap_or_default(),
        })
    }

    /// Asks for a write, unless the API server has refused it a moment ago.
    fn write_unless_refused(&self, write: JobWrite) -> MigrationStep {
        if let Some(RefusedJob { job, message, at }) = &self.facts.refused_write
            && job == write.job()
            && self.now < time::after(*at, self.settings.timings.attempt_delay)
        {
            return MigrationStep::Refused(message.clone());
        }
        MigrationStep::Write(write)
    }
}

fn describe_job(name: &str, state: &str, trouble: Option<&str>) -> String {
    match trouble {
        Some(trouble) => format!("the migration's Job {name} {state}: {trouble}"),
        None => format!("the migration's Job {name} {state}"),
    }
}

/// The warning that an older version is running on the database schema of a newer version's
/// migration.
pub(crate) fn newer_schema_warning(running: &str, migrated: &str) -> String {
    format!("{running} runs on the newer schema of {migrated}: Belay does not undo a migration")
}
