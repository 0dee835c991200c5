//! A target's Releases and Rollbacks: what a followed workload and a pipeline's target have in common.

use std::cmp::Ordering;

use belay_api::{
    Release, Rollback, TargetName,
    annotations::Annotation,
    limits,
    names::{ShortHash, rollback_name},
    release::ReleaseRef,
    rollback::{Driver, Initiator, InitiatorType, RollbackSpec, ToReleaseRef},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::fields::{has_ended, is_same, last_activation, name};
use crate::settings::Settings;

pub(super) struct History<'h, 'a> {
    pub(super) namespace: &'a str,
    pub(super) target: &'a TargetName,
    pub(super) releases: &'h [&'a Release],
    /// Oldest first.
    pub(super) rollbacks: &'h [&'a Rollback],
    pub(super) active: Option<&'a Release>,
    pub(super) settings: &'a Settings,
    pub(super) now: Timestamp,
}

impl<'a> History<'_, 'a> {
    pub(super) fn release(&self, wanted: &str) -> Option<&'a Release> {
        self.releases.iter().copied().find(|release| name(release) == wanted)
    }

    pub(super) fn reference(&self, release: &Release) -> ReleaseRef {
        ReleaseRef { target: self.target.as_str().to_owned(), name: name(release).to_owned() }
    }

    pub(super) fn is_active(&self, release: &Release) -> bool {
        self.active.is_some_and(|active| is_same(active, release))
    }

    /// An empty annotation counts as absent.
    pub(super) fn annotation<'r>(
        &self,
        release: &'r Release,
        key: impl Annotation,
    ) -> Option<&'r str> {
        let value = release.metadata.annotations.as_ref()?.get(&self.settings.prefix.key(key))?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }

    /// The Rollbacks that have not ended.
    pub(super) fn pending(&self) -> impl Iterator<Item = &'a Rollback> {
        self.rollbacks.iter().copied().filter(|rollback| !has_ended(rollback))
    }

    /// The automatic Rollback from the last activation of a Release.
    pub(super) fn system_rollback(&self, from: &Release) -> Option<&'a Rollback> {
        let name = Some(self.system_rollback_name(from, last_activation(from)?.ordinal));
        self.rollbacks.iter().copied().find(|one| one.metadata.name == name)
    }

    /// The Rollback that began the last activation of a Release.
    pub(super) fn rollback_to(&self, release: &Release) -> Option<&'a Rollback> {
        let last = last_activation(release)?;
        self.rollbacks.iter().copied().rfind(|rollback| {
            let Some(status) = &rollback.status else { return false };
            let is_to = status.to_release_ref.as_ref().is_some_and(|to| to.name == name(release));
            let began = status.start_time.as_ref().map(|time| time.0);
            let ended = status.completion_time.as_ref().map(|time| time.0);
            is_to
                && status.attempt_count.is_some()
                && began.is_some_and(|began| began <= last.start_time.0)
                && ended.is_none_or(|ended| ended >= last.start_time.0)
        })
    }

    /// The Releases that can be gone to, in the order in which they are tried: along
    /// `previousRelease`, and from a gap on the newest.
    pub(super) fn ways_back(
        &self,
        from: &'a Release,
        can_go_to: impl Fn(&Release) -> bool,
        by_age: impl Fn(&Release, &Release) -> Ordering,
    ) -> Vec<&'a Release> {
        let mut seen: Vec<&Release> = vec![from];
        let mut ways = Vec::new();
        let mut at = from;
        loop {
            let previous = at.status.as_ref().and_then(|status| status.previous_release.as_ref());
            let Some(previous) = previous else { return ways };
            let Some(release) = self.release(&previous.release_ref.name) else { break };
            if seen.iter().any(|one| is_same(one, release)) {
                return ways;
            }
            seen.push(release);
            if can_go_to(release) {
                ways.push(release);
            }
            at = release;
        }
        let mut others: Vec<&Release> = self
            .releases
            .iter()
            .copied()
            .filter(|release| !seen.iter().any(|one| is_same(one, release)))
            .filter(|release| can_go_to(release))
            .collect();
        others.sort_by(|one, other| by_age(other, one));
        ways.extend(others);
        ways
    }

    /// The Rollback that answers the failure of an activation: its name follows from both, so that
    /// one activation has at most one.
    pub(super) fn new_rollback(&self, from: &Release, ordinal: i64, reason: &str) -> Rollback {
        let spec = RollbackSpec {
            to_release_ref: ToReleaseRef {
                target: self.target.as_str().to_owned(),
                name: String::new(),
            },
            reason: limits::clip(reason, limits::ROLLBACK_REASON),
            initiated_by: Initiator {
                principal: self.settings.field_manager.clone(),
                type_: InitiatorType::System,
            },
            driver: Driver::Native,
            deployment_options: std::collections::BTreeMap::new(),
            force: false,
            timeout: belay_api::rollback::DEFAULT_TIMEOUT,
        };
        Rollback {
            metadata: ObjectMeta {
                name: Some(self.system_rollback_name(from, ordinal)),
                namespace: Some(self.namespace.to_owned()),
                ..ObjectMeta::default()
            },
            spec,
            status: None,
        }
    }

    pub(super) fn system_rollback_name(&self, from: &Release, ordinal: i64) -> String {
        let target = self.target;
        let hash = ShortHash::of_release(target, name(from))
            .unwrap_or_else(|_| from.config().signature().short());
        // Both kinds of Rollback begin alike: with the target, cut where it is too long.
        let of_a_person = rollback_name(target, &hash, &hash, None);
        let head = of_a_person.strip_suffix(&format!("-to-{hash}")).unwrap_or(&of_a_person);
        format!("{head}-failed-{ordinal}")
    }
}
