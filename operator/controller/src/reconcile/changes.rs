//! Turns the difference that a write made into metrics and notifications, once for each change.

use std::{sync::Arc, time::Duration};

use belay_api::{
    AutomatedRollbackPolicy, NamedValue as _, Release, Rollback,
    annotations::AnnotationKey,
    gates::Verdict,
    reasons::SucceededReason,
    rollback::RollbackStatus,
    target::{Note, ProgressingReason, StalledReason, TargetStatus},
};
use belay_engine::{
    notification::{Event, news::Subject},
    observed::ClaimFacts,
    plan::{Messages, Notice, Step},
};
use kube::ResourceExt as _;

use super::stalls::transitions;
use crate::{
    key::{Key, TargetId},
    memory::Unreported,
    metrics::{PauseProof, RollbackEnded},
    operator::Operator,
    stores::Snapshot,
};

impl Operator {
    fn unreported<T>(&self, key: &Key, work: impl FnOnce(&mut Unreported) -> T) -> T {
        self.memory.of(key, |state| {
            let result = work(&mut state.unreported);
            if state.unreported.is_empty() {
                // An emptied `BTreeMap` keeps its root node, so replace it to free the memory.
                state.unreported = Unreported::default();
            }
            result
        })
    }

    /// Remembers the object whose status a step writes.
    pub(crate) fn before_write(&self, key: &Key, step: &Step) {
        match step {
            Step::ReleaseStatus { name, .. } => {
                let Some(release) = self.stores.release(key.namespace(), name) else { return };
                self.unreported(key, |before| {
                    before.releases.entry(name.clone()).or_insert(release);
                });
            }
            Step::RollbackStatus { name, .. } => {
                let Some(rollback) = self.stores.rollback(key.namespace(), name) else { return };
                self.unreported(key, |before| {
                    before.rollbacks.entry(name.clone()).or_insert(rollback);
                });
            }
            _ => {}
        }
    }

    /// Reports writes whose response was lost, once the watch shows their result.
    pub(crate) fn report_unanswered(&self, key: &Key) {
        let Unreported { releases, rollbacks } = self.unreported(key, |before| before.clone());
        for (name, before) in releases {
            match self.stores.release(key.namespace(), &name) {
                Some(now) if now.status == before.status => {}
                Some(now) => self.release_written(key, &now),
                None => drop(self.unreported(key, |before| before.releases.remove(&name))),
            }
        }
        for (name, before) in rollbacks {
            match self.stores.rollback(key.namespace(), &name) {
                Some(now) if now.status == before.status => {}
                Some(now) => self.rollback_written(key, &now),
                None => drop(self.unreported(key, |before| before.rollbacks.remove(&name))),
            }
        }
    }

    pub(crate) fn release_written(&self, key: &Key, written: &Release) {
        let before = self.unreported(key, |all| all.releases.remove(&written.name_any()));
        if let Some(before) = &before {
            let target = &written.config().target_name;
            self.notify(key, target, |subject| subject.release_written(before, written));
        }
        let judged = |release: &Release| -> Option<(i64, Verdict)> {
            let last = release.status.as_ref()?.activations.last()?;
            Some((last.ordinal, last.verdict.as_ref()?.known()?))
        };
        // A Release without a status is being restored from a backup.
        if let Some(before) = before.filter(|before| before.status.is_some())
            && let Some((ordinal, verdict)) = judged(written)
            && judged(&before) != Some((ordinal, verdict))
        {
            self.metrics.release_ended(verdict);
        }
    }

    pub(crate) fn rollback_written(&self, key: &Key, written: &Rollback) {
        let namespace = key.namespace();
        let is_ended =
            |one: &Rollback| one.status.as_ref().is_some_and(RollbackStatus::is_terminal);
        let before = self.unreported(key, |all| all.rollbacks.remove(&written.name_any()));
        let Some(before) = before.filter(|before| is_ended(written) && !is_ended(before)) else {
            return;
        };
        let target = &written.spec.to_release_ref.target;
        self.notify(key, target, |subject| subject.rollback_written(&before, written));
        let Some(status) = &written.status else { return };
        let reason = belay_api::conditions::find(&status.conditions, "Succeeded")
            .and_then(|condition| condition.reason.parse::<SucceededReason>().ok());
        let created = written.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let took = created
            .zip(status.completion_time.as_ref().map(|time| time.0))
            .and_then(|(start, end)| Duration::try_from(end.duration_since(start)).ok());
        // Do not count a Rollback again when its status is restored from a backup. A restored status has a
        // start time, or an end that is older than the object. A Rollback whose status could not be restored
        // has neither: it ends now, and is counted.
        let saved = self.settings.prefix.key(AnnotationKey::SavedStatus);
        let is_restored = before.status.is_none()
            && before.annotations().contains_key(&saved)
            && (status.start_time.is_some() || took.is_none());
        let Some(reason) = reason.filter(|_| !is_restored) else { return };
        self.metrics.rollback_ended(&RollbackEnded {
            status: reason,
            namespace,
            driver: written.spec.driver,
            initiator: written.spec.initiated_by.type_,
            completion: took.unwrap_or_default(),
            retries: u32::try_from(status.attempt_count.unwrap_or_default().saturating_sub(1))
                .unwrap_or_default(),
        });
    }

    /// Counts a pause as proven when an image was applied during it, once for each claim.
    pub(crate) fn count_proof(&self, key: &Key, snapshot: &Snapshot, notices: &[Notice]) {
        let instance = &self.settings.instance;
        let ours = |held: &ClaimFacts| {
            let claim = held.claim.as_ref().filter(|claim| claim.instance == *instance)?;
            Some(claim.since)
        };
        let Some(since) = snapshot.claims.iter().find_map(|held| ours(held)) else { return };
        let is_new = self.memory.of(key, |state| state.proven.replace(since) != Some(since));
        if is_new && !notices.iter().any(|one| one.reason == Note::RolledUnpaused.as_str()) {
            self.metrics.pause_proof(PauseProof::Proven);
            let took = self.clock.now().duration_since(since);
            self.metrics.pause_proven_after(Duration::try_from(took).unwrap_or_default());
        }
    }

    /// Returns the policy whose status the step is about to write. It is read before the write, because
    /// afterwards the watch may already have replaced it in the store.
    pub(crate) fn policy_before(&self, key: &Key, step: &Step) -> Option<AutomatedRollbackPolicy> {
        let Step::PolicyStatus { name, .. } = step else { return None };
        let (policies, _) = self.stores.automation(key.target()?);
        policies.into_iter().find(|policy| policy.metadata.name.as_ref() == Some(name))
    }

    pub(crate) fn policy_written(
        &self,
        key: &Key,
        before: &AutomatedRollbackPolicy,
        after: &AutomatedRollbackPolicy,
    ) {
        self.notify(key, &after.spec.target_name, |subject| subject.policy_written(before, after));
    }

    /// Returns the events for a target that has stalled or resumed.
    pub(crate) fn target_written(
        &self,
        key: &Key,
        target: &str,
        old: Option<&TargetStatus>,
        new: &TargetStatus,
        messages: &Messages,
    ) -> Vec<Notice> {
        self.count_pause(old, new);
        self.notify(key, target, |subject| subject.target_written(old, new, messages));
        let events = transitions(old, new);
        if events.iter().any(|one| one.reason == StalledReason::TugOfWar.as_str()) {
            self.metrics.tug_of_war();
        }
        events
    }

    /// Queues a notification for each event that `find` returns. `find` is called only if a webhook is
    /// configured.
    fn notify<E: IntoIterator<Item = Event>>(
        &self,
        key: &Key,
        target: &str,
        find: impl FnOnce(&Subject<'_>) -> E,
    ) {
        let Some(notifier) = &self.notifier else { return };
        let namespace = key.namespace();
        let id = TargetId::new(namespace, target);
        let (releases, rollbacks) = (self.stores.releases_of(&id), self.stores.rollbacks_of(&id));
        let releases: Vec<_> = releases.iter().map(Arc::as_ref).collect();
        let rollbacks: Vec<_> = rollbacks.iter().map(Arc::as_ref).collect();
        let subject = Subject {
            namespace,
            target,
            releases: &releases,
            rollbacks: &rollbacks,
            prefix: &self.settings.prefix,
            now: self.clock.now(),
        };
        for event in find(&subject) {
            notifier.send(&event);
        }
    }

    /// Counts the pause proofs that a new status reports.
    fn count_pause(&self, old: Option<&TargetStatus>, new: &TargetStatus) {
        let reason = |status: &TargetStatus| {
            belay_api::conditions::find(&status.conditions, "Progressing")?.reason.parse().ok()
        };
        let (old, new) = (old.and_then(reason), reason(new));
        match (old, new) {
            (Some(ProgressingReason::CouldNotFreeze), _) => {}
            (_, Some(ProgressingReason::CouldNotFreeze)) => {
                self.metrics.pause_proof(PauseProof::Unproven);
            }
            (Some(ProgressingReason::Resuming), Some(ProgressingReason::Baking)) => {
                self.metrics.pause_proof(PauseProof::Resumed);
            }
            _ => {}
        }
    }

    /// Counts the pauses and resumes that the new events report as unproven.
    pub(crate) fn count_events(&self, new_events: &[Notice]) {
        for notice in new_events {
            if notice.reason == Note::RolledUnpaused.as_str() {
                self.metrics.pause_proof(PauseProof::Unproven);
            } else if notice.reason == Note::ResumeUnproven.as_str() {
                self.metrics.pause_proof(PauseProof::ResumeUnproven);
            }
        }
    }
}
