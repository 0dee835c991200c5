//! Builds Releases, their conditions, and the steps that write them.

use belay_api::{
    Release,
    conditions::{ConditionStatus, ReleaseState, State, find},
    limits,
    reasons::{HealthyReason, ReleaseReadyReason},
    release::{
        ReleaseConfig, ReleaseFields, ReleaseStatus, Revision, RevisionMetadata, WorkloadRef,
    },
    target::EventReason,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};

use crate::{
    block::Block,
    history::{APPLICATION, name},
    image::ImageRef,
    plan::{Precondition, Step, report::Findings, target::Target},
};

/// The type of a revision that was recorded from an image, because no release fitted it.
pub(crate) const FROM_IMAGE: &str = "container_image";

/// Replaces the condition of this type; its transition time stays if its status does.
pub(crate) fn put<S: State>(
    conditions: &mut Vec<Condition>,
    state: S,
    status: ConditionStatus,
    message: &str,
    now: Timestamp,
) {
    set(conditions, state.condition(status, message, None, Time(now)));
}

/// Like [`put`], for a complete condition.
pub(crate) fn set(conditions: &mut Vec<Condition>, mut new: Condition) {
    if let Some(old) = find(conditions, &new.type_)
        && old.status == new.status
    {
        new.last_transition_time = old.last_transition_time.clone();
    }
    match conditions.iter_mut().find(|one| one.type_ == new.type_) {
        Some(old) => *old = new,
        None => conditions.push(new),
    }
}

/// A Release's conditions `Healthy` and `Ready`, which change together.
pub(crate) struct Health<'m> {
    pub(crate) healthy: (ConditionStatus, HealthyReason),
    pub(crate) ready: ReleaseReadyReason,
    pub(crate) message: &'m str,
}

pub(crate) fn put_health(status: &mut ReleaseStatus, health: &Health<'_>, now: Timestamp) {
    let (healthy, reason) = health.healthy;
    put(&mut status.conditions, ReleaseState::from(reason), healthy, health.message, now);
    let ready = match health.ready {
        ReleaseReadyReason::Healthy => ConditionStatus::True,
        ReleaseReadyReason::Failed
        | ReleaseReadyReason::RolledBack
        | ReleaseReadyReason::Superseded
        | ReleaseReadyReason::Blocked => ConditionStatus::False,
        ReleaseReadyReason::Pausing
        | ReleaseReadyReason::Rolling
        | ReleaseReadyReason::Baking
        | ReleaseReadyReason::ScaledToZero => ConditionStatus::Unknown,
    };
    put(&mut status.conditions, ReleaseState::from(health.ready), ready, health.message, now);
}

#[derive(Clone, Copy)]
pub(crate) enum Origin<'o> {
    /// The source that the workload follows has published the tag.
    Source,
    /// Only this image repository has the tag.
    Image(&'o str),
}

pub(crate) fn create_release(
    target: &Target<'_>,
    tag: &str,
    origin: Origin<'_>,
    findings: &mut Findings,
) -> Step {
    report_mirror(target, findings);
    let (source, kind) = match origin {
        Origin::Source => (target.config.repo.to_string(), target.config.repo.revision_type()),
        Origin::Image(repository) => (repository.to_owned(), FROM_IMAGE),
    };
    let metadata = target.version(tag).map(|version| RevisionMetadata {
        author: version.author.as_deref().map(|text| limits::clip(text, limits::PRINCIPAL)),
        url: version.url.clone().filter(|url| url.len() <= limits::URL),
        ..RevisionMetadata::default()
    });
    let config = ReleaseConfig {
        target_name: target.config.target.as_str().to_owned(),
        revisions: vec![Revision {
            name: APPLICATION.to_owned(),
            id: limits::clip(tag, limits::REVISION_ID),
            source: Some(limits::clip(&source, limits::URL)),
            type_: Some(kind.to_owned()),
            metadata: metadata.filter(|one| *one != RevisionMetadata::default()),
        }],
        workload_ref: Some(WorkloadRef {
            kind: target.workload.kind.clone(),
            name: target.workload.name.clone(),
            container: target.config.containers.first().map(ToString::to_string),
        }),
    };
    Step::CreateRelease(Box::new(Release {
        metadata: ObjectMeta {
            name: Some(target.release_name(tag)),
            labels: Some([target.history.target_label()].into()),
            namespace: Some(target.observed.namespace.clone()),
            ..ObjectMeta::default()
        },
        spec: ReleaseFields { config },
        status: None,
    }))
}

/// Belay accepts a live image from another host as a mirror, and says so with each new Release.
fn report_mirror(target: &Target<'_>, findings: &mut Findings) {
    let live = target.live_image();
    if let (Ok(parsed), Ok(wanted)) = (live.parse::<ImageRef>(), target.repository())
        && wanted.host() != parsed.repository().host()
    {
        let message = format!("{live} is live, on another host than {wanted}: taken as a mirror");
        findings.event(EventReason::MirrorHost, message);
    }
}

pub(crate) fn write_block(release: &Release, block: &Block) -> Step {
    Step::BlockRelease {
        name: name(release).to_owned(),
        from: Precondition::of(&release.metadata),
        value: block.to_annotation(),
    }
}

pub(crate) fn write_release(release: &Release, status: ReleaseStatus) -> Step {
    Step::ReleaseStatus {
        name: name(release).to_owned(),
        from: Precondition::of(&release.metadata),
        status: Box::new(status),
    }
}

/// Writes the status if `change` changes it.
pub(crate) fn update_release(
    release: &Release,
    change: impl FnOnce(&mut ReleaseStatus),
) -> Option<Step> {
    let mut status = release.status.clone().unwrap_or_default();
    change(&mut status);
    (release.status.as_ref() != Some(&status)).then(|| write_release(release, status))
}
