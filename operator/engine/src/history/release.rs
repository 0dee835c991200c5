//! Typed access to a Release.

use std::str::FromStr;

use belay_api::{
    NamedValue as _, Release,
    conditions::{AVAILABLE, find},
    gates::Verdict,
    reasons::{ActiveReason, HealthyReason},
    release::{Activation, ContainerImage, Revision},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{Began, Cause, began};
pub use crate::version::APPLICATION;
use crate::{text, version::VersionId};

pub fn name(release: &Release) -> &str {
    release.metadata.name.as_deref().unwrap_or_default()
}

pub fn is_same(one: &Release, other: &Release) -> bool {
    name(one) == name(other)
}

/// The revision `application`, or else the first revision.
pub fn revision(release: &Release) -> Option<&Revision> {
    let revisions = &release.config().revisions;
    revisions.iter().find(|one| one.name == APPLICATION).or(revisions.first())
}

pub fn tag(release: &Release) -> &str {
    revision(release).map(|one| one.id.as_str()).unwrap_or_default()
}

pub fn version(release: &Release) -> VersionId {
    VersionId::from(tag(release))
}

/// The remark that Belay stored when it created the Release from an image: the image's labels, or why its
/// digest is unknown.
pub fn remark(release: &Release) -> Option<&str> {
    revision(release)?.metadata.as_ref()?.message.as_deref()
}

/// For the Release of a digest: the version and the commit that the image's labels state.
fn labels(release: &Release) -> impl Iterator<Item = &str> {
    remark(release)
        .filter(|_| version(release).is_digest())
        .into_iter()
        .flat_map(str::split_whitespace)
}

fn is_full_commit(label: &str) -> bool {
    label.len() >= 40 && label.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The labels in a short form that helps people tell digests apart: `1.4.2, 0b3e8d1`.
pub fn label(release: &Release) -> Option<String> {
    let short =
        labels(release).map(|one| one.get(..7).filter(|_| is_full_commit(one)).unwrap_or(one));
    text::one_line(&short.collect::<Vec<_>>().join(", "), 140)
}

/// Whether `text`, which a user typed, names this Release of a digest, by the digest or by one of the
/// image's labels.
pub fn is_digest_called(release: &Release, text: &str) -> bool {
    let is_start =
        |label: &str| is_full_commit(label) && text.len() >= 7 && label.starts_with(text);
    version(release).is_called(text) || labels(release).any(|one| one == text || is_start(one))
}

pub fn images(release: &Release) -> &[ContainerImage] {
    release.status.as_ref().map(|status| status.images.as_slice()).unwrap_or_default()
}

/// The image that Belay asked for in the first followed container.
pub fn first_image(release: &Release) -> Option<&str> {
    images(release).first().map(|image| image.asked.as_str())
}

pub fn activations(release: &Release) -> &[Activation] {
    release.status.as_ref().map(|status| status.activations.as_slice()).unwrap_or_default()
}

pub fn last_activation(release: &Release) -> Option<&Activation> {
    activations(release).last()
}

/// The last activation, unless it has ended.
pub fn open_activation(release: &Release) -> Option<&Activation> {
    last_activation(release).filter(|one| one.end_time.is_none())
}

/// The activation's verdict. Returns `None` if it has none, or one that only a later version of Belay knows.
pub fn verdict(activation: &Activation) -> Option<Verdict> {
    activation.verdict.as_ref()?.known()
}

pub fn condition<'r>(release: &'r Release, kind: &str) -> Option<&'r Condition> {
    find(&release.status.as_ref()?.conditions, kind)
}

/// The reason of a condition, as its enum.
pub fn reason<R: FromStr>(release: &Release, kind: &str) -> Option<R> {
    condition(release, kind)?.reason.parse().ok()
}

/// Whether the Release is active because another field manager wrote its image.
pub fn is_written_by_other(release: &Release) -> bool {
    reason(release, "Active") == Some(ActiveReason::WrittenByOther)
}

/// Whether the last activation was judged healthy.
pub fn is_healthy(release: &Release) -> bool {
    last_activation(release).and_then(verdict) == Some(Verdict::Healthy)
}

/// Whether it had too few available pods after it had become healthy.
pub fn is_unavailable(release: &Release) -> bool {
    condition(release, AVAILABLE).is_some_and(|available| available.status == "False")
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

fn failed_analysis<'r>(release: &'r Release, kind: &str) -> Option<&'r str> {
    let condition = condition(release, kind)?;
    (condition.reason == HealthyReason::AnalysisFailed.as_str()).then_some(&*condition.message)
}

/// Whether one of Belay's updates began the activation.
pub fn is_update(release: &Release, activation: &Activation) -> bool {
    began(release, activation) == Began::Update
}

/// Whether Belay began the activation by itself: with an update, a first pin, a restore or a repair.
pub fn is_applied(release: &Release, activation: &Activation) -> bool {
    matches!(
        began(release, activation),
        Began::Update | Began::FirstPin | Began::Restore | Began::Repair
    )
}

/// Whether the Release exists only because Belay pinned the digest that was already running, and no update
/// has deployed it since.
pub fn is_first_pin(release: &Release) -> bool {
    let all = activations(release);
    all.first().is_some_and(|first| began(release, first) == Began::FirstPin)
        && !all.iter().any(|run| is_update(release, run))
}

/// The open activation, if it is an update that has passed the gates of this group.
pub fn group_update<'r>(release: &'r Release, group: &str) -> Option<&'r Activation> {
    open_activation(release).filter(|run| Cause::of(release, run).group.as_deref() == Some(group))
}

/// The reason with which the Release is about to become active, unless that is an update or a Rollback.
pub fn announced(release: &Release) -> Option<ActiveReason> {
    let active = condition(release, "Active").filter(|one| one.status == "Unknown")?;
    active.reason.parse().ok().filter(|reason| *reason != ActiveReason::NotActivated)
}
