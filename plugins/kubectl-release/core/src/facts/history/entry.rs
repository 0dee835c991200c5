//! Summarizes one Release for a row of `history`.

use belay_api::{
    Release, Rollback,
    conditions::{self, ReleaseCondition, is_false},
    names::IMAGE_FIELD_MANAGER,
    reasons::{ReleaseReadyReason, RollbackRequiredReason},
    release::Activation,
    values::{NamedValue as _, parse},
};
use belay_engine::{
    advice::failure,
    history::{self, activations, condition, images, last_activation, revision},
    stored::{
        rollback_reason::cause_in_reason,
        run_causes::{Began, github_initiator, is_source_initiator, registry_initiator},
    },
};
use jiff::{SignedDuration, Timestamp};

use super::{
    rollback::{find_activating_rollback, given_reason, version_of},
    status_word,
};
use crate::{
    facts::live::{shorten_image_with_version, tag},
    print::Paint,
};

/// One row of `history`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryEntry {
    pub name: String,
    /// The short image name, such as `web:1.9.2`, or the release tag if there is no image yet.
    pub image: String,
    pub tag: String,
    /// The version and commit from the image's labels, which help people to tell digests apart.
    pub label: Option<String>,
    pub digest: Option<String>,
    /// The STATUS column. The module `status_word` lists its usual values.
    pub status: String,
    /// Whether it is the active Release.
    pub is_active: bool,
    /// When it last became active, or else when it was created.
    pub time: Option<Timestamp>,
    /// How long its last rollout took.
    pub rollout_duration: Option<SignedDuration>,
    /// Who activated it.
    pub activated_by: Option<String>,
    /// The NOTE column, which explains the status.
    pub note: Option<String>,
}

impl HistoryEntry {
    /// Summarizes a Release. `releases` and `rollbacks` are all those of its target.
    pub fn new(release: &Release, releases: &[&Release], rollbacks: &[&Rollback]) -> Self {
        let last = last_activation(release);
        let version = history::tag(release);
        let image = images(release).first();
        let short_image = match image {
            Some(image) => {
                shorten_image_with_version(image.stored.as_deref().unwrap_or(&image.asked), version)
            }
            None => version.to_owned(),
        };
        let created = release.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let activated_by = if let Some(last) = last
            && let Some(initiator) = &last.initiator
        {
            Some(describe_initiator(initiator, version, Some(history::began(release, last))))
        } else {
            revision_author(release)
                .map(|author| describe_initiator(&author, version, Some(Began::Update)))
        };

        Self {
            name: release.metadata.name.clone().unwrap_or_default(),
            image: short_image,
            tag: image_tag(release),
            label: history::label(release),
            digest: image.and_then(|image| image.digest.clone()),
            status: describe_status(release),
            is_active: is_active(release),
            time: last.map(|last| last.start_time.0).or(created),
            rollout_duration: last.and_then(|last| rollout_duration(release, last)),
            activated_by,
            note: choose_note(release, last, releases, rollbacks),
        }
    }

    /// Like [`HistoryEntry::new`], but the note does not mention a Rollback.
    pub fn without_rollbacks(release: &Release) -> Self {
        Self::new(release, &[], &[])
    }

    /// Returns `text`, followed by the label if there is one.
    pub fn with_label(&self, text: &str) -> String {
        match &self.label {
            Some(label) => format!("{text} ({label})"),
            None => text.to_owned(),
        }
    }

    /// The colour of the status.
    pub fn paint(&self) -> Paint {
        status_word::paint(&self.status)
    }
}

/// Whether the Release's condition `Active` is true.
pub fn is_active(release: &Release) -> bool {
    is_true(release, ReleaseCondition::Active)
}

fn is_true(release: &Release, kind: ReleaseCondition) -> bool {
    condition(release, kind.as_str()).is_some_and(conditions::is_true)
}

/// Returns the tag of a Release's image, or its version if that is a digest or it has no image.
pub fn image_tag(release: &Release) -> String {
    match images(release).first() {
        Some(image) if !history::version(release).is_digest() => {
            tag(image.stored.as_deref().unwrap_or(&image.asked))
        }
        _ => history::tag(release).to_owned(),
    }
}

/// Returns how long the last activation's rollout took, or `None` if it was already running.
fn rollout_duration(release: &Release, last: &Activation) -> Option<SignedDuration> {
    let duration = success_time(release)?.duration_since(last.start_time.0);
    if duration.as_secs() > 0 { Some(duration) } else { None }
}

/// Returns when the last rollout succeeded. The operator drops `progress` after the verdict. The
/// time is then the transition time of `RollbackRequired=False`.
fn success_time(release: &Release) -> Option<Timestamp> {
    if let Some(progress) = &release.status.as_ref()?.progress
        && let Some(succeeded) = &progress.succeeded_time
    {
        return Some(succeeded.0);
    }

    let required = condition(release, ReleaseCondition::RollbackRequired.as_str())?;
    let reason = parse::<RollbackRequiredReason>(&required.reason).ok()?;
    let is_success = is_false(required) && reason == RollbackRequiredReason::RolloutHealthy;
    if is_success { Some(required.last_transition_time.0) } else { None }
}

/// Names who activated `version`, in words for people. If Belay did, the stored initiator is the
/// source or the occasion, such as `GitHub v1.9.2`. `began` is `None` for anything but a run.
pub fn describe_initiator(initiator: &str, version: &str, began: Option<Began>) -> String {
    let name = match began {
        Some(Began::Update) if is_source_initiator(initiator, version) => "Belay",
        Some(Began::FirstPin) => "Belay (added the digest)",
        Some(Began::Repair | Began::Restore) => "Belay (put it back)",
        _ if initiator == IMAGE_FIELD_MANAGER => "Belay",
        _ => initiator,
    };
    name.to_owned()
}

/// Returns the source or the person that the Release's version came from.
fn revision_author(release: &Release) -> Option<String> {
    let revision = revision(release)?;
    if revision.type_.as_deref() == Some("github") {
        return Some(github_initiator(&revision.id));
    }
    if revision.source.as_ref().is_some_and(|source| source.starts_with("oci://")) {
        return Some(registry_initiator(&revision.id));
    }
    revision.metadata.as_ref()?.author.clone()
}

fn describe_status(release: &Release) -> String {
    let is_active = is_active(release);
    if !is_active && is_true(release, ReleaseCondition::Blocked) {
        return status_word::BLOCKED.to_owned();
    }

    let Some(ready) = condition(release, ReleaseCondition::Ready.as_str()) else {
        return if is_active { status_word::ACTIVE } else { status_word::NEW }.to_owned();
    };
    let Ok(reason) = parse::<ReleaseReadyReason>(&ready.reason) else {
        // Only a newer operator knows this reason.
        return ready.reason.to_ascii_lowercase();
    };

    let status = match reason {
        ReleaseReadyReason::Pausing => status_word::PAUSING,
        ReleaseReadyReason::Rolling => status_word::ROLLING,
        ReleaseReadyReason::Baking => status_word::BAKING,
        ReleaseReadyReason::Healthy | ReleaseReadyReason::ScaledToZero if is_active => {
            status_word::ACTIVE
        }
        ReleaseReadyReason::Healthy
        | ReleaseReadyReason::ScaledToZero
        | ReleaseReadyReason::Superseded => status_word::SUPERSEDED,
        ReleaseReadyReason::Failed => status_word::FAILED,
        ReleaseReadyReason::RolledBack => status_word::ROLLED_BACK,
        ReleaseReadyReason::Blocked => status_word::BLOCKED,
    };
    status.to_owned()
}

/// Returns the most important thing to say about a Release's `last` activation.
fn choose_note(
    release: &Release,
    last: Option<&Activation>,
    releases: &[&Release],
    rollbacks: &[&Rollback],
) -> Option<String> {
    if let Some(failure) = failure(release) {
        return Some(failure.to_owned());
    }

    let blocked = condition(release, ReleaseCondition::Blocked.as_str());
    let Some(last) = last else {
        // A failed migration blocks a Release before it was ever active.
        let message = &blocked?.message;
        return if message.is_empty() { None } else { Some(message.clone()) };
    };

    if let Some(manager) = history::changed_by(release, last) {
        return Some(format!("changed by {manager}"));
    }
    if let Some(rollback) = find_activating_rollback(release, last, rollbacks.iter().copied())
        && let Some(from) = history::from_release_name(rollback)
    {
        return Some(describe_rollback(version_of(releases, from), given_reason(rollback)));
    }

    // While the activation is open, a block refers to an earlier activation.
    if let Some(blocked) = blocked
        && conditions::is_true(blocked)
        && !blocked.message.trim().is_empty()
        && last.end_time.is_some()
    {
        return Some(blocked.message.clone());
    }
    if let Some(message) = &last.message {
        return Some(message.clone());
    }

    // The row names only who began the last activation, so the note names who began the first.
    let first = activations(release).first()?;
    let first_initiator = first.initiator.as_ref()?;
    if last.initiator.as_ref() == Some(first_initiator) {
        return None;
    }
    let began = Some(history::began(release, first));
    Some(format!(
        "set again; first by {}",
        describe_initiator(first_initiator, history::tag(release), began)
    ))
}

/// Says which version a rollback has left, and why.
fn describe_rollback(from: &str, reason: Option<&str>) -> String {
    let Some(reason) = reason else { return format!("rolled back from {from}") };

    // The operator's own reasons begin with the version too.
    match cause_in_reason(from, reason) {
        Some(cause) => format!("rolled back from {from}, which failed: {cause}"),
        None => format!("rolled back from {from}: {reason}"),
    }
}
