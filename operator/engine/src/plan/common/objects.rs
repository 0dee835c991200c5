//! Builds the conditions of Releases, and the steps that write them.

use belay_api::{
    Release,
    annotations::AnnotationKey,
    conditions::{
        ConditionStatus::{self, False, True, Unknown},
        ReleaseState, State,
    },
    reasons::{HealthyReason, ReleaseReadyReason},
    release::ReleaseStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::{
    history::name,
    plan::{Precondition, RecordKind, Step},
    stored::{blocked::Block, digests::Digests},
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

/// Sets a Release's conditions `Healthy` and `Ready`, which change together. The status of both
/// follows from the reason of `Ready`.
pub(crate) fn put_health(
    status: &mut ReleaseStatus,
    healthy_reason: HealthyReason,
    ready_reason: ReleaseReadyReason,
    message: &str,
    now: Timestamp,
) {
    let (healthy, ready) = match ready_reason {
        ReleaseReadyReason::Healthy => (True, True),
        ReleaseReadyReason::Failed => (False, False),
        ReleaseReadyReason::RolledBack
        | ReleaseReadyReason::Superseded
        | ReleaseReadyReason::Blocked => (Unknown, False),
        ReleaseReadyReason::Pausing
        | ReleaseReadyReason::Rolling
        | ReleaseReadyReason::Baking
        | ReleaseReadyReason::ScaledToZero => (Unknown, Unknown),
    };

    let conditions = &mut status.conditions;
    put_condition(conditions, ReleaseState::from(healthy_reason), healthy, message, now);
    put_condition(conditions, ReleaseState::from(ready_reason), ready, message, now);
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

/// Writes one condition of a Release, unless it is stored already.
pub(crate) fn update_condition(
    release: &Release,
    state: impl State,
    status: ConditionStatus,
    message: &str,
    now: Timestamp,
) -> Option<Step> {
    update_release(release, |new| put_condition(&mut new.conditions, state, status, message, now))
}
