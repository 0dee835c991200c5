//! The migration that runs before a release: one Job for each group and release.
//!
//! The Job is created suspended, recorded on the Release, and only then started. A Job that vanishes
//! before the record never ran, so creating it again is safe. One that vanishes afterwards may have
//! run, so it counts as failed. No crash or deletion can therefore run a migration twice.

mod facts;
mod record;
#[cfg(test)]
mod tests;

use belay_api::{Release, Signature, annotations::GroupAnnotation};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

pub use self::{
    facts::{Found, Job, JobState, MigrationFacts, Query, RefusedJob, Template},
    record::{Outcome, Record, has_succeeded},
};
use crate::{
    annotations::{LiveContainer, TargetSettings},
    image::ImageRef,
    settings::Settings,
    time,
};

/// Poll interval of a running Job. Jobs are not watched, so they cost nothing at rest.
const POLL: SignedDuration = SignedDuration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum JobWrite {
    /// Create the Job, suspended, from this version of the template.
    Create {
        job: String,
        template: Template,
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
pub enum Next {
    /// Wait for the first answer to the query.
    Read,
    Write(JobWrite),
    /// Write this record to the Release.
    Store(Record),
    /// The Job runs, or its state is unknown.
    Wait(String),
    /// The Job runs for longer than the target's deadline.
    Overdue(String),
    /// Somebody must correct something first.
    CannotStart(String),
}

/// A decision, and the read that keeps it current.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    pub next: Next,
    pub query: Query,
    /// When to read again; `None` for now.
    pub read_at: Option<Timestamp>,
}

/// The migration of one target to one release.
#[derive(Debug, Clone, Copy)]
pub struct Migration<'a> {
    pub namespace: &'a str,
    pub target: &'a TargetSettings,
    pub release: &'a Release,
    /// The release's tag.
    pub tag: &'a str,
    pub facts: &'a MigrationFacts,
    pub settings: &'a Settings,
    pub now: Timestamp,
}

impl Migration<'_> {
    /// The same for every member of a group. It is short enough for the label `job-name`.
    pub fn job_name(&self, attempt: u32) -> String {
        let (kind, name) = match &self.target.group {
            Some(group) => ("group", group.as_str()),
            None => ("target", self.target.target.as_str()),
        };
        let hash = Signature::of(name, [(kind, self.tag)]);
        let stem = format!("{name:.32}").replace('.', "-");
        let retry = if attempt > 1 { format!("-{attempt}") } else { String::new() };
        format!("{stem}-migrate-{hash}{retry}")
    }

    /// Before there is a record of this attempt. `images` are those that the group will run.
    pub fn begin(&self, template: &str, attempt: u32, images: &[&str]) -> Decision {
        let query = Query { job: self.job_name(attempt), template: Some(template.to_owned()) };
        self.decide(query, |job, found| match (&found.job, &found.template) {
            (Some(found), _) if !found.is_owned_by_release => Next::CannotStart(format!(
                "a Job {job} exists that Belay did not create; delete it"
            )),
            (Some(found), _) => Next::Store(Record {
                job: job.to_owned(),
                uid: found.uid.clone(),
                attempt,
                since: self.now,
                outcome: Outcome::Running,
            }),
            (None, None) => Next::CannotStart(format!(
                "the migration's template, CronJob {}/{template}, does not exist",
                self.namespace
            )),
            (None, Some(template)) => self.create(job, template, images),
        })
    }

    /// While the record says that the Job runs.
    pub fn follow(&self, record: &Record) -> Decision {
        let ended = |outcome| Next::Store(Record { outcome, since: self.now, ..record.clone() });
        self.decide(Query { job: record.job.clone(), template: None }, |name, found| {
            let Some(job) = found.job.as_ref().filter(|job| job.uid == record.uid) else {
                return ended(Outcome::Failed(format!(
                    "the migration's Job {name} was deleted before Belay saw its result"
                )));
            };
            let trouble = job.trouble.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
            let doing = match &job.state {
                JobState::Succeeded => return ended(Outcome::Succeeded),
                JobState::Failed(reason) => {
                    let message = format!("the migration's Job {name} failed ({reason}){trouble}");
                    return ended(Outcome::Failed(message));
                }
                // Tenants can edit the record, so it must not choose which Job is started.
                JobState::New
                    if job.is_owned_by_release && name == self.job_name(record.attempt) =>
                {
                    return self
                        .write(JobWrite::Start { job: name.to_owned(), uid: job.uid.clone() });
                }
                JobState::New | JobState::Suspended => "is suspended",
                JobState::Running => "is running",
            };
            let message = format!("the migration's Job {name} {doing}{trouble}");
            let deadline = self.target.deadline;
            if self.now < time::after(record.since, deadline) {
                Next::Wait(message)
            } else {
                Next::Overdue(format!("{message}; it has not ended within {deadline}"))
            }
        })
    }

    fn decide(&self, query: Query, next: impl FnOnce(&str, &Found) -> Next) -> Decision {
        if !self.settings.migrations {
            let key = self.settings.prefix.key(GroupAnnotation::Before);
            let message = format!(
                "{key} needs a Job, which this operator may not run; ask the cluster admin to set \
                 the chart's migrations.enabled"
            );
            return Decision { next: Next::CannotStart(message), query, read_at: None };
        }
        let Some((_, answer)) = self.facts.answer.as_ref().filter(|(asked, _)| *asked == query)
        else {
            return Decision { next: Next::Read, query, read_at: None };
        };
        let next = match answer.get() {
            Ok(found) => next(&query.job, found),
            Err(why) => Next::Wait(format!("the state of the migration is unknown: {why}")),
        };
        let due = match next {
            Next::CannotStart(_) | Next::Overdue(_) => {
                time::after(answer.read(), self.settings.windows.attempt)
            }
            _ => time::plus(answer.read(), POLL),
        };
        Decision { next, query, read_at: Some(due).filter(|due| self.now < *due) }
    }

    fn create(&self, job: &str, template: &Template, images: &[&str]) -> Next {
        let name = &template.name;
        if !template.is_suspended {
            return Next::CannotStart(format!(
                "the migration's template, CronJob {}/{name}, is not suspended; set its \
                 spec.suspend to true",
                self.namespace
            ));
        }
        let images: Vec<ImageRef> = images.iter().filter_map(|image| image.parse().ok()).collect();
        let mut updated = Vec::new();
        for container in &template.containers {
            match with_release(container, &images) {
                Ok(image) => updated.extend(image),
                Err(OtherVariant) => {
                    return Next::CannotStart(format!(
                        "the migration's template, CronJob {}/{name}, has {}, a variant that no \
                         followed container runs; give it the image of a followed container",
                        self.namespace, container.image
                    ));
                }
            }
        }
        if updated.is_empty() {
            let mut followed: Vec<_> =
                images.iter().map(|one| one.repository().spelled()).collect();
            followed.dedup();
            return Next::CannotStart(format!(
                "no container of the migration's template, CronJob {}/{name}, has an image of {}",
                self.namespace,
                followed.join(" or ")
            ));
        }
        self.write(JobWrite::Create {
            job: job.to_owned(),
            template: template.clone(),
            images: updated,
            release: self.release.metadata.name.clone().unwrap_or_default(),
            release_uid: self.release.metadata.uid.clone().unwrap_or_default(),
        })
    }

    /// A refused write is tried again after a while.
    fn write(&self, write: JobWrite) -> Next {
        match &self.facts.refused {
            Some(RefusedJob { job, message, at })
                if job == write.job()
                    && self.now < time::after(*at, self.settings.windows.attempt) =>
            {
                Next::CannotStart(format!("the migration's Job {job} is refused: {message}"))
            }
            _ => Next::Write(write),
        }
    }
}

/// The template runs another program than the workloads do, and Belay has checked no image of it.
struct OtherVariant;

/// Gives a container of a followed repository the release's tag and digest. It keeps its own host and
/// path, so whoever edits only the workload cannot put another image into somebody else's template.
fn with_release(
    container: &LiveContainer,
    images: &[ImageRef],
) -> Result<Option<LiveContainer>, OtherVariant> {
    let Ok(own) = container.image.parse::<ImageRef>() else { return Ok(None) };
    let mirrors = images.iter().filter(|new| new.repository().is_mirror_of(own.repository()));
    let mirrors = mirrors.filter_map(|new| Some((new, new.tag()?)));
    let best = mirrors
        .min_by_key(|(new, _)| (new.is_other_variant(&own), new.repository() != own.repository()));
    let Some((new, tag)) = best else { return Ok(None) };
    if new.is_other_variant(&own) {
        return Err(OtherVariant);
    }
    let image = own.repository().with_tag(tag);
    let image = match new.digest() {
        Some(digest) => format!("{image}@{digest}"),
        None => image,
    };
    Ok(Some(LiveContainer { name: container.name.clone(), image }))
}
