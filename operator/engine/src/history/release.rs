//! Typed access to a Release.
//!
//! A *run* is another word for an activation: one period in which the Release was active.

use std::str::FromStr;

use belay_api::{
    NamedValue as _, Release,
    conditions::{AVAILABLE, ConditionStatus, find, is_false, is_true},
    reasons::{ActiveReason, HealthyReason, ReleaseReadyReason},
    release::{Activation, Verdict},
    target::Note,
};
pub use belay_workload::release::*;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::began;
pub use crate::version::{APPLICATION_REVISION, is_same_tag};
use crate::{
    stored::run_causes::{Began, Cause},
    support::{
        commits::{FULL_COMMIT_LENGTH, SHORT_COMMIT_LENGTH},
        text,
    },
    version::VersionId,
};

/// The longest text that [`label`] returns.
const MAX_LABEL_LENGTH: usize = 140;

pub fn is_same(left: &Release, right: &Release) -> bool {
    name(left) == name(right)
}

pub fn version(release: &Release) -> VersionId {
    VersionId::from(tag(release))
}

/// The remark that Belay stored when it created the Release from an image: the image's labels, or
/// why its digest is unknown.
pub fn remark(release: &Release) -> Option<&str> {
    revision(release)?.metadata.as_ref()?.message.as_deref()
}

/// For the Release of a digest: the version and the commit that the image's labels state.
fn labels(release: &Release) -> impl Iterator<Item = &str> {
    let labels = if version(release).is_digest() { remark(release) } else { None };
    labels.unwrap_or_default().split_whitespace()
}

fn is_full_commit(label: &str) -> bool {
    label.len() >= FULL_COMMIT_LENGTH && label.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The labels in a short form that helps people tell digests apart: `1.4.2, 0b3e8d1`.
pub fn label(release: &Release) -> Option<String> {
    let short: Vec<_> = labels(release).map(abbreviate).collect();
    text::one_line(&short.join(", "), MAX_LABEL_LENGTH)
}

/// Shortens a commit as Git does, and leaves any other label whole.
fn abbreviate(label: &str) -> &str {
    if is_full_commit(label) { label.get(..SHORT_COMMIT_LENGTH).unwrap_or(label) } else { label }
}

/// Whether `text`, which a user typed, names this Release of a digest, by the digest or by one of
/// the image's labels.
pub fn has_digest_or_label(release: &Release, text: &str) -> bool {
    let is_abbreviation_of = |label: &str| {
        is_full_commit(label) && text.len() >= SHORT_COMMIT_LENGTH && label.starts_with(text)
    };
    version(release).matches_typed_digest(text)
        || labels(release).any(|label| label == text || is_abbreviation_of(label))
}

/// The last activation, unless it has ended.
pub fn open_activation(release: &Release) -> Option<&Activation> {
    last_activation(release).filter(|last| last.end_time.is_none())
}

pub(crate) fn end_time(run: &Activation) -> Option<Timestamp> {
    run.end_time.as_ref().map(|time| time.0)
}

/// The ordinal that the run after these will get.
pub(crate) fn next_ordinal(runs: &[Activation]) -> i64 {
    runs.last().map_or(1, |last| last.ordinal.saturating_add(1))
}

/// When the rollout of the last run succeeded. The time is dropped once the run is healthy.
pub(crate) fn succeeded_time(release: &Release) -> Option<Timestamp> {
    Some(release.status.as_ref()?.progress.as_ref()?.succeeded_time.as_ref()?.0)
}

/// When the last run was judged healthy, if it was.
pub(crate) fn healthy_since(release: &Release) -> Option<Timestamp> {
    let healthy = condition(release, "Healthy")?;
    is_healthy(release).then_some(healthy.last_transition_time.0)
}

/// The activation's verdict. Returns `None` if it has none, or one that only a later version of
/// Belay knows.
pub fn verdict(activation: &Activation) -> Option<Verdict> {
    activation.verdict.as_ref()?.known()
}

pub fn condition<'r>(release: &'r Release, condition_type: &str) -> Option<&'r Condition> {
    find(&release.status.as_ref()?.conditions, condition_type)
}

pub(crate) fn true_condition<'r>(release: &'r Release, type_: &str) -> Option<&'r Condition> {
    condition(release, type_).filter(|condition| is_true(condition))
}

pub(crate) fn false_condition<'r>(release: &'r Release, type_: &str) -> Option<&'r Condition> {
    condition(release, type_).filter(|condition| is_false(condition))
}

/// The reason of a condition, as its enum.
pub fn reason<R: FromStr>(release: &Release, condition_type: &str) -> Option<R> {
    condition(release, condition_type)?.reason.parse().ok()
}

/// Whether the Release is active because another field manager wrote its image.
pub fn is_written_by_other(release: &Release) -> bool {
    reason(release, "Active") == Some(ActiveReason::WrittenByOther)
}

/// Whether the last activation was judged healthy.
pub fn is_healthy(release: &Release) -> bool {
    last_activation(release).and_then(verdict) == Some(Verdict::Healthy)
}

/// Whether the last activation is healthy, or has no replicas that could become so.
pub fn has_finished_rollout(release: &Release) -> bool {
    is_healthy(release) || reason(release, "Ready") == Some(ReleaseReadyReason::ScaledToZero)
}

/// Whether it had too few available pods after it had become healthy.
pub fn is_unavailable(release: &Release) -> bool {
    false_condition(release, AVAILABLE).is_some()
}

/// The pods' last problem in the last activation, if that has got no verdict on its health.
pub(crate) fn pod_problem(release: &Release) -> Option<&str> {
    Some(&true_condition(release, Note::PodProblem.as_str())?.message)
}

/// Whether the rollout of the last activation failed.
pub fn has_failed(release: &Release) -> bool {
    last_activation(release).and_then(verdict) == Some(Verdict::Failed)
}

/// Whether the last activation failed its rollout, or an analysis labelled `rollback`.
pub fn must_roll_back(release: &Release) -> bool {
    has_failed(release) || failed_analysis(release, "RollbackRequired").is_some()
}

/// Why an analysis labelled `rollback` or `health` failed on the last activation, if one did.
pub fn analysis_failure(release: &Release) -> Option<&str> {
    failed_analysis(release, "RollbackRequired").or_else(|| failed_analysis(release, "Healthy"))
}

/// The message of a condition, if its reason says that an analysis has failed.
fn failed_analysis<'r>(release: &'r Release, condition_type: &str) -> Option<&'r str> {
    let condition = condition(release, condition_type)?;
    (condition.reason == HealthyReason::AnalysisFailed.as_str()).then_some(&*condition.message)
}

/// Whether one of Belay's updates began the activation.
pub fn is_update(release: &Release, activation: &Activation) -> bool {
    began(release, activation) == Began::Update
}

/// Whether the Release exists only because Belay pinned the digest that was already running, and no
/// update has deployed it since.
pub fn is_first_pin(release: &Release) -> bool {
    let runs = activations(release);
    runs.first().is_some_and(|first| began(release, first) == Began::FirstPin)
        && !runs.iter().any(|run| is_update(release, run))
}

/// The open activation, if it is an update that has passed the gates of this group.
pub fn group_update<'r>(release: &'r Release, group: &str) -> Option<&'r Activation> {
    open_activation(release)
        .filter(|run| Cause::from_run(release, run).group.as_deref() == Some(group))
}

/// The reason with which the Release is about to become active. Belay stores it before a restore, a
/// repair or a first pin, but not before an update or a Rollback.
pub fn announced_reason(release: &Release) -> Option<ActiveReason> {
    let active = condition(release, "Active")
        .filter(|active| ConditionStatus::of(active) == ConditionStatus::Unknown)?;
    active.reason.parse().ok().filter(|reason| *reason != ActiveReason::NotActivated)
}
