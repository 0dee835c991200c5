//! Builds the conditions of Releases, and the steps that write them.

use belay_api::{
    Release,
    annotations::AnnotationKey,
    conditions::{ConditionStatus, ReleaseState, State},
    reasons::{HealthyReason, ReleaseReadyReason},
    release::ReleaseStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::{
    block::Block,
    digests::Digests,
    history::name,
    plan::{Precondition, RecordKind, Step},
};

/// Replaces the condition of this type; its transition time stays if its status does.
pub(crate) fn put_condition<S: State>(
    conditions: &mut Vec<Condition>,
    state: S,
    status: ConditionStatus,
    message: &str,
    now: Timestamp,
) {
    put_whole_condition(conditions, state.condition(status, message, None, Time(now)));
}

/// Like [`put_condition`], for a complete condition.
pub(crate) fn put_whole_condition(conditions: &mut Vec<Condition>, mut new: Condition) {
    let Some(old) = conditions.iter_mut().find(|old| old.type_ == new.type_) else {
        conditions.push(new);
        return;
    };

    if old.status == new.status {
        new.last_transition_time = old.last_transition_time.clone();
    }
    *old = new;
}

/// A Release's conditions `Healthy` and `Ready`, which change together.
pub(crate) struct ReleaseHealth<'m> {
    pub(crate) healthy: ConditionStatus,
    pub(crate) healthy_reason: HealthyReason,
    /// The status of `Ready` follows from its reason.
    pub(crate) ready_reason: ReleaseReadyReason,
    pub(crate) message: &'m str,
}

pub(crate) fn put_health(status: &mut ReleaseStatus, health: &ReleaseHealth<'_>, now: Timestamp) {
    let state = ReleaseState::from(health.healthy_reason);
    put_condition(&mut status.conditions, state, health.healthy, health.message, now);

    let ready = match health.ready_reason {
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
    put_condition(
        &mut status.conditions,
        ReleaseState::from(health.ready_reason),
        ready,
        health.message,
        now,
    );
}

pub(crate) fn write_block(release: &Release, block: &Block) -> Step {
    Step::BlockRelease {
        name: name(release).to_owned(),
        precondition: Precondition::from_metadata(&release.metadata),
        value: block.to_annotation(),
    }
}

pub(crate) fn annotate_release(release: &Release, key: AnnotationKey, value: String) -> Step {
    Step::Annotate {
        kind: RecordKind::Release,
        name: name(release).to_owned(),
        precondition: Precondition::from_metadata(&release.metadata),
        key,
        value,
    }
}

pub(crate) fn write_digests(release: &Release, digests: &Digests) -> Step {
    annotate_release(release, AnnotationKey::Digests, digests.to_annotation())
}

/// Writes the Release's whole status.
pub(crate) fn write_release(release: &Release, status: ReleaseStatus) -> Step {
    Step::ReleaseStatus {
        name: name(release).to_owned(),
        precondition: Precondition::from_metadata(&release.metadata),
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
    if release.status.as_ref() == Some(&status) {
        return None;
    }
    Some(write_release(release, status))
}
