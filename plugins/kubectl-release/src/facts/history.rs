//! Summarizes a target's Releases: the outcome of each, when it ran, how long it took and who
//! started it.

use belay_api::{
    AnnotationPrefix, Release, Rollback,
    conditions::{ConditionStatus, ReleaseCondition, find, status},
    reasons::{HealthyReason, ReleaseReadyReason, RollbackRequiredReason},
    release::Activation,
    target::{CandidateStatus, Gate, Note, TargetStatus},
    values::{NamedValue as _, parse},
};
use belay_engine::{
    advice::{failure, failure_sentence},
    approval::{Approved, Rejected},
    history::{self, activations, last_activation, revision},
    stored::{FIRST_PIN, REPAIR, RESTORE, github_initiator, job_in, registry_initiator},
};
use jiff::{SignedDuration, Timestamp};

use super::{live::short_as, plan::image_tag, summary::Summary};
use crate::{print::Paint, read::Snapshot};

/// The reason of a Rollback for which the user gave none.
pub const DEFAULT_REASON: &str = "rolled back with kubectl release";

/// One row of `history`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub name: String,
    /// The short image name, such as `web:1.9.2`, or the release tag if there is no image yet.
    pub image: String,
    pub tag: String,
    /// The version and commit that the image of a digest claims.
    pub label: Option<String>,
    pub digest: Option<String>,
    /// The STATUS column.
    pub word: String,
    /// Whether it is the active Release.
    pub is_active: bool,
    /// When it last became active, or else when it was created.
    pub when: Option<Timestamp>,
    /// How long its last rollout took.
    pub took: Option<SignedDuration>,
    /// Who activated it.
    pub by: Option<String>,
    /// The NOTE column, which explains the status.
    pub note: Option<String>,
}

impl Entry {
    /// Summarizes a Release. `rollbacks` are the Rollbacks of its target.
    pub fn of<'r>(release: &Release, rollbacks: impl Iterator<Item = &'r Rollback>) -> Self {
        let recorded = release.status.clone().unwrap_or_default();
        let last = recorded.activations.last();
        let image = recorded.images.first();
        let image_name = image.map(|image| image.stored.as_deref().unwrap_or(&image.asked));
        let version = history::tag(release);
        let is_active = status(&recorded.conditions, ReleaseCondition::Active.as_str())
            == ConditionStatus::True;
        let created = release.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let by = last.and_then(|last| last.initiator.clone()).or_else(|| author(release));

        Self {
            name: release.metadata.name.clone().unwrap_or_default(),
            image: image_name.map_or_else(|| version.to_owned(), |image| short_as(image, version)),
            tag: image_tag(release),
            label: history::label(release),
            digest: image.and_then(|image| image.digest.clone()),
            word: status_word(release, is_active),
            is_active,
            when: last.map(|last| last.start_time.0).or(created),
            took: last.and_then(|last| took(release, last)),
            by: by.map(|by| actor(&by, version)),
            note: note(release, last, rollbacks),
        }
    }

    /// `text`, followed by the label if there is one.
    pub fn labelled(&self, text: &str) -> String {
        self.label.as_ref().map_or_else(|| text.to_owned(), |label| format!("{text} ({label})"))
    }

    /// The colour of the status.
    pub fn paint(&self) -> Paint {
        match self.word.as_str() {
            "active" => Paint::Good,
            "failed" | "blocked" | "rolled-back" => Paint::Bad,
            "migrating" | "pausing" | "rolling" | "baking" => Paint::Warn,
            _ => Paint::Plain,
        }
    }
}

/// Summarizes all Releases, most recently activated first.
pub fn entries(releases: &[&Release], rollbacks: &[&Rollback]) -> Vec<Entry> {
    let mut all: Vec<Entry> =
        releases.iter().map(|release| Entry::of(release, rollbacks.iter().copied())).collect();
    all.sort_by(|left, right| right.when.cmp(&left.when).then_with(|| left.name.cmp(&right.name)));
    all
}

/// Finds the Release whose digest the user means by `text`.
///
/// # Errors
/// The text fits several Releases, which can happen with a label.
pub fn find_digest<'r>(
    releases: impl Iterator<Item = &'r Release>,
    text: &str,
) -> Result<Option<&'r Release>, String> {
    let matching: Vec<_> =
        releases.filter(|release| history::is_digest_called(release, text)).collect();
    if matching.len() > 1 {
        let versions: Vec<_> = matching.into_iter().map(history::tag).collect();
        return Err(format!("{text} fits {}; name one of those", versions.join(" and ")));
    }
    Ok(matching.first().copied())
}

/// Returns the note that the running version uses a database schema that a higher version has
/// migrated.
pub fn newer_schema(status: &TargetStatus) -> Option<&str> {
    Some(&find(&status.conditions, Note::NewerSchema.as_str())?.message)
}

/// Adds what the target's status says about migrations. The Releases alone are not enough, because
/// in a group only the member that runs the migration records it.
pub fn add_migrations(entries: &mut [Entry], releases: &[&Release], status: &TargetStatus) {
    let summary = Summary::of(Some(status));
    for entry in entries.iter_mut().filter(|entry| entry.note.is_none() && !entry.is_active) {
        let Some(release) = releases.iter().find(|release| history::name(release) == entry.name)
        else {
            continue;
        };
        let candidate =
            status.candidates.iter().find(|candidate| candidate.tag == history::tag(release));
        let message = candidate.and_then(|candidate| candidate.message.as_ref());
        let is_wanted = status
            .wanted
            .as_ref()
            .is_some_and(|wanted| wanted.release.as_ref() == Some(&entry.name));
        if is_wanted && let Some(cause) = summary.migrating() {
            "migrating".clone_into(&mut entry.word);
            entry.note = Some(cause.message.clone());
        } else {
            entry.note = message.filter(|text| job_in(text).is_some()).cloned();
        }
    }
}

/// Adds who has approved or rejected each Release, and marks those that wait.
pub fn add_reviews(
    entries: &mut [Entry],
    releases: &[&Release],
    status: &TargetStatus,
    prefix: &AnnotationPrefix,
) {
    let rejections: Vec<_> =
        releases.iter().flat_map(|release| Rejected::all(release, prefix)).collect();
    for entry in entries {
        let Some(release) = releases.iter().find(|release| history::name(release) == entry.name)
        else {
            continue;
        };
        let tag = history::tag(release);
        let is_used = |approved: &Approved| {
            activations(release).iter().any(|run| run.ordinal == approved.ordinal)
        };
        let approved = Approved::of(release, prefix)
            .filter(|approved| is_used(approved) || Approved::valid(release, prefix).is_some());
        let mut review = approved.map(|approved| format!("approved by {}", approved.by));

        let gate = status
            .candidates
            .iter()
            .find(|candidate| candidate.tag == tag)
            .and_then(CandidateStatus::known_gate);
        if let Some(rejected) =
            rejections.iter().find(|rejected| rejected.tag == tag && !entry.is_active)
        {
            "rejected".clone_into(&mut entry.word);
            review = Some(format!("rejected by {}", rejected.by));
        } else if matches!(gate, Some(Gate::Approval | Gate::Window)) {
            "waiting".clone_into(&mut entry.word);
        }

        let notes: Vec<_> = entry.note.take().into_iter().chain(review).collect();
        entry.note = (!notes.is_empty()).then(|| notes.join("; "));
    }
}

/// Returns the Release that ran before the last activation of `release`, judging by end times.
pub fn before<'r>(releases: &[&'r Release], release: &Release) -> Option<&'r Release> {
    let start = last_activation(release)?.start_time.0;
    let ended = |other: &&&'r Release| {
        activations(other)
            .iter()
            .filter_map(|activation| activation.end_time.as_ref().map(|time| time.0))
            .filter(|end| *end <= start)
            .max()
    };
    let others = releases.iter().filter(|other| other.metadata.name != release.metadata.name);
    others.filter(|other| ended(other).is_some()).max_by_key(ended).copied()
}

/// Explains why a target is `RolledBack`. Its status cannot, because it names only the version that
/// runs.
pub fn rollback_cause(snapshot: &Snapshot) -> Option<String> {
    let releases: Vec<_> = snapshot.releases.values().collect();
    let active = snapshot.active_release()?;
    if let Some(failure) = previous_failure(&releases, active) {
        return Some(failure);
    }

    let abandoned = Entry::of(before(&releases, active)?, [].into_iter());
    let rollback =
        rollback_to(active, last_activation(active)?, snapshot.rollbacks.values().rev())?;
    Some(format!("{} was rolled back {}", abandoned.labelled(&abandoned.tag), signature(rollback)))
}

/// Describes the failure that led back to `active`: `2.0.0 failed: no such image`.
fn previous_failure(releases: &[&Release], active: &Release) -> Option<String> {
    let previous = before(releases, active)?;
    let entry = Entry::of(previous, [].into_iter());
    failure_sentence(&entry.labelled(&entry.tag), previous)
}

/// Whether the active Release still waits for its first pod, because the workload has no replicas.
pub fn has_never_started(active: Option<&Release>) -> bool {
    active.and_then(|active| history::reason(active, "Healthy"))
        == Some(HealthyReason::ScaledToZero)
}

/// Returns the name of a previous Release that no longer exists, which shows that history was
/// pruned.
pub fn removed(releases: &[&Release]) -> Option<String> {
    let is_there =
        |name: &str| releases.iter().any(|release| release.metadata.name.as_deref() == Some(name));
    releases
        .iter()
        .filter_map(|release| release.status.as_ref()?.previous_release.as_ref())
        .map(|previous| &previous.release_ref.name)
        .find(|name| !is_there(name))
        .cloned()
}

/// Returns how long the last activation's rollout took, or `None` if it was already running. The
/// operator drops `progress` after the verdict. The time of success is then the transition time of
/// `RollbackRequired=False`.
pub fn took(release: &Release, last: &Activation) -> Option<SignedDuration> {
    let status = release.status.as_ref()?;
    let progress = status.progress.as_ref().and_then(|progress| progress.succeeded_time.as_ref());
    let succeeded = || {
        let required = find(&status.conditions, ReleaseCondition::RollbackRequired.as_str())?;
        let reason = parse::<RollbackRequiredReason>(&required.reason).ok()?;
        let is_success =
            required.status == "False" && reason == RollbackRequiredReason::RolloutHealthy;
        is_success.then_some(required.last_transition_time.0)
    };

    let succeeded = progress.map(|time| time.0).or_else(succeeded)?;
    Some(succeeded.duration_since(last.start_time.0)).filter(|took| took.as_secs() > 0)
}

/// Names who activated `version`, in words for people. If Belay did, the stored initiator is the
/// source or the occasion, such as `GitHub v1.9.2`.
pub fn actor(initiator: &str, version: &str) -> String {
    if initiator == github_initiator(version) || initiator == registry_initiator(version) {
        return "Belay".to_owned();
    }
    match initiator {
        FIRST_PIN => "Belay (added the digest)".to_owned(),
        REPAIR | RESTORE => "Belay (put it back)".to_owned(),
        other => other.to_owned(),
    }
}

fn author(release: &Release) -> Option<String> {
    let revision = revision(release)?;
    match revision.type_.as_deref() {
        Some("github") => Some(github_initiator(&revision.id)),
        _ if revision.source.as_ref().is_some_and(|source| source.starts_with("oci://")) => {
            Some(registry_initiator(&revision.id))
        }
        _ => revision.metadata.as_ref()?.author.clone(),
    }
}

fn status_word(release: &Release, is_active: bool) -> String {
    let conditions =
        release.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let is_blocked =
        status(conditions, ReleaseCondition::Blocked.as_str()) == ConditionStatus::True;
    if is_blocked && !is_active {
        return "blocked".to_owned();
    }

    let Some(ready) = find(conditions, ReleaseCondition::Ready.as_str()) else {
        return if is_active { "active" } else { "new" }.to_owned();
    };
    let Ok(reason) = parse::<ReleaseReadyReason>(&ready.reason) else {
        return ready.reason.to_ascii_lowercase();
    };
    match reason {
        ReleaseReadyReason::Pausing => "pausing",
        ReleaseReadyReason::Rolling => "rolling",
        ReleaseReadyReason::Baking => "baking",
        ReleaseReadyReason::Healthy | ReleaseReadyReason::ScaledToZero if is_active => "active",
        ReleaseReadyReason::Healthy
        | ReleaseReadyReason::ScaledToZero
        | ReleaseReadyReason::Superseded => "superseded",
        ReleaseReadyReason::Failed => "failed",
        ReleaseReadyReason::RolledBack => "rolled-back",
        ReleaseReadyReason::Blocked => "blocked",
    }
    .to_owned()
}

/// The Rollback that began this activation. `rollbacks` must be oldest first.
pub fn rollback_to<'r>(
    release: &Release,
    activation: &Activation,
    rollbacks: impl Iterator<Item = &'r Rollback>,
) -> Option<&'r Rollback> {
    let activated = activation.start_time.0;
    let began = |rollback: &&Rollback| {
        history::to_release(rollback) == Some(history::name(release))
            && rollback.status.as_ref().is_some_and(|status| {
                status.start_time.as_ref().is_some_and(|start| start.0 <= activated)
                    && status.completion_time.as_ref().is_none_or(|end| end.0 >= activated)
            })
    };
    rollbacks.filter(began).last()
}

pub fn given_reason(rollback: &Rollback) -> Option<&str> {
    Some(rollback.spec.reason.as_str()).filter(|reason| *reason != DEFAULT_REASON)
}

/// Who asked for a Rollback, and why: `by alice: checkout is slow`.
pub fn signature(rollback: &Rollback) -> String {
    let principal = &rollback.spec.initiated_by.principal;
    match given_reason(rollback) {
        Some(reason) => format!("by {principal}: {}", reason.replace(char::is_control, " ")),
        None => format!("by {principal}"),
    }
}

fn note<'r>(
    release: &Release,
    last: Option<&Activation>,
    rollbacks: impl Iterator<Item = &'r Rollback>,
) -> Option<String> {
    if let Some(failure) = failure(release) {
        return Some(failure.to_owned());
    }

    let recorded = release.status.as_ref()?;
    let blocked = find(&recorded.conditions, ReleaseCondition::Blocked.as_str());
    let Some(last) = last else {
        // A failed migration blocks a Release before it was ever active.
        return Some(blocked?.message.clone()).filter(|message| !message.is_empty());
    };
    if let Some(manager) = last.changed_by() {
        return Some(format!("changed by {manager}"));
    }
    if let Some(rollback) = rollback_to(release, last, rollbacks)
        && let Some(from) = history::from_release(rollback)
    {
        let reason = given_reason(rollback).map(|reason| format!(": {reason}"));
        return Some(format!("rolled back from {from}{}", reason.unwrap_or_default()));
    }

    // While the activation is open, a block refers to an earlier activation.
    if let Some(blocked) = blocked
        && blocked.status == "True"
        && !blocked.message.trim().is_empty()
        && last.end_time.is_some()
    {
        return Some(blocked.message.clone());
    }
    if let Some(message) = &last.message {
        return Some(message.clone());
    }

    let first_initiator = recorded.activations.first()?.initiator.as_ref()?;
    if last.initiator.as_ref() == Some(first_initiator) {
        return None;
    }
    Some(format!("set again; first by {}", actor(first_initiator, history::tag(release))))
}

#[cfg(test)]
mod tests;
