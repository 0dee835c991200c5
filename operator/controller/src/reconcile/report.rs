//! Report: the ReleaseTarget's status, then events for what changed.

use std::time::Duration;

use belay_adapters::cluster::Place;
use belay_api::{
    NamedValue as _, ReleaseTarget, conditions::find, events::EventReason, reasons::StalledReason,
    target::TargetStatus,
};
use belay_engine::{
    observed::WorkloadFacts,
    plan::{Notice, Plan, Step},
};

use super::act::Outcome;
use crate::{key::Key, operator::Operator, stores::CachedTarget};

impl Operator {
    /// Reports a plan whose step came to `acted`. Only a plan without a step writes the status.
    pub(super) async fn report(
        &self,
        key: &Key,
        place: Place<'_>,
        seen: &CachedTarget,
        plan: Plan,
        acted: Outcome,
    ) -> Outcome {
        self.record_limitation(key, place.workload).await;
        let record = seen.target.as_deref();
        let instance = record.and_then(|record| record.status.as_ref()?.instance.as_ref());
        match (&plan.step, &plan.status) {
            (Some(step), _) if acted == Outcome::Written => {
                if matches!(step, Step::Apply(_)) {
                    self.count_proof(key, seen, &plan.notices);
                }
                self.record_events(key, place.workload, plan.notices).await;
            }
            // After each start GitHub is unknown for a moment, which is not worth two writes to each target.
            (None, Some(_))
                if instance == Some(&self.settings.instance) && self.awaits_forge(key, seen) => {}
            (None, Some(status)) => {
                return self.write_status(key, place, record, status, plan.notices).await;
            }
            // The ReleaseTarget is another workload's, so only an event can say it.
            (None, None) if plan.look.is_empty() => {
                self.record_events(key, place.workload, plan.notices).await;
            }
            _ => {}
        }
        acted
    }

    /// Says, once, that the pods can only be listed from time to time.
    async fn record_limitation(&self, key: &Key, workload: Option<&WorkloadFacts>) {
        let limitation = self.memory.of(key, |of| {
            let limitation = of.pods.as_ref().and_then(|(_, watch, _)| watch.limitation());
            let is_new = limitation.is_some() && !of.limitation_recorded;
            of.limitation_recorded |= is_new;
            limitation.filter(|_| is_new)
        });
        if let (Some(message), Some(workload)) = (limitation, workload) {
            let notice = Notice::of(EventReason::PodsNotWatched, message);
            self.events.send(key.namespace(), workload, &[notice]).await;
        }
    }

    /// Writes the ReleaseTarget, if it says anything else, and then the events.
    async fn write_status(
        &self,
        key: &Key,
        place: Place<'_>,
        record: Option<&ReleaseTarget>,
        status: &TargetStatus,
        mut notices: Vec<Notice>,
    ) -> Outcome {
        let old = record.and_then(|record| record.status.as_ref());
        let is_foreign = || {
            let owner = old.and_then(|old| old.workload.as_ref());
            owner.is_some_and(|owner| Some(&owner.uid) != place.workload.map(|one| &one.uid))
        };
        if old == Some(status) && !is_foreign() {
            self.memory.of(key, |of| {
                of.succeeded();
                of.recorded = notices;
            });
            return Outcome::Nothing;
        }
        if self.memory.of(key, |of| of.is_settled(status)) {
            // The API server keeps something else than what is sent: once is enough.
            return Outcome::Nothing;
        }
        if place.target.is_empty() {
            // Its annotation is no name, and the name that it would have is somebody else's.
            self.record_events(key, place.workload, transitions(None, status)).await;
            return Outcome::Nothing;
        }
        match self.writer.write_target(place, record, status).await {
            Ok(written) => {
                self.metrics.wrote("target", "ok");
                let differs = written.status.as_ref() != Some(status);
                self.memory.of(key, |of| {
                    of.succeeded();
                    of.settle(differs.then(|| status.clone()));
                });
                self.stores.put(*written);
                let changes = transitions(old, status);
                self.count_pause(old, status);
                if changes.iter().any(|one| one.reason == StalledReason::TugOfWar.as_str()) {
                    self.metrics.tug_of_war();
                }
                notices.extend(changes);
                self.record_events(key, place.workload, notices).await;
                Outcome::Reported
            }
            Err(error) => self.failed(key, "target", &error, Duration::ZERO),
        }
    }

    /// Sends the events that the last pass has not sent.
    pub(crate) async fn record_events(
        &self,
        key: &Key,
        workload: Option<&WorkloadFacts>,
        notices: Vec<Notice>,
    ) {
        let new_events = self.memory.of(key, |of| of.new_events(notices));
        self.count_events(&new_events);
        let Some(workload) = workload else { return };
        self.events.send(key.namespace(), workload, &new_events).await;
    }
}

/// The events of a status that takes the place of another: a target that stalls, or goes on.
fn transitions(old: Option<&TargetStatus>, new: &TargetStatus) -> Vec<Notice> {
    let stalled = |status: &TargetStatus| {
        find(&status.conditions, "Stalled")
            .filter(|condition| condition.status == "True")
            .map(|condition| (condition.reason.clone(), condition.message.clone()))
    };
    let (before, after) = (old.and_then(stalled), stalled(new));
    match (before, after) {
        (Some((old, _)), Some((new, _))) if old == new => Vec::new(),
        (_, Some((reason, message))) => {
            let reason = reason.parse::<StalledReason>();
            reason.map(|reason| Notice::stalled(reason, message)).into_iter().collect()
        }
        (Some((old, _)), None) => {
            let message = format!("not stalled any more (was {old})");
            vec![Notice::of(EventReason::Resumed, message)]
        }
        (None, None) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn status(stalled: Option<(&str, &str)>) -> TargetStatus {
        let conditions: Vec<_> = stalled
            .into_iter()
            .map(|(status, reason)| {
                json!({
                    "type": "Stalled", "status": status, "reason": reason, "message": "because",
                    "lastTransitionTime": "2026-01-01T00:00:00Z",
                })
            })
            .collect();
        serde_json::from_value(json!({"conditions": conditions})).unwrap()
    }

    #[rstest]
    #[case::first(None, Some(("True", "TugOfWar")), Some((true, "TugOfWar")))]
    #[case::other(Some(("True", "Broken")), Some(("True", "TugOfWar")), Some((true, "TugOfWar")))]
    #[case::same(Some(("True", "Broken")), Some(("True", "Broken")), None)]
    #[case::over(Some(("True", "Broken")), Some(("False", "None")), Some((false, "Resumed")))]
    #[case::gone(Some(("True", "Broken")), None, Some((false, "Resumed")))]
    #[case::never(Some(("False", "None")), None, None)]
    fn an_event_tells_of_each_transition(
        #[case] old: Option<(&str, &str)>,
        #[case] new: Option<(&str, &str)>,
        #[case] expected: Option<(bool, &str)>,
    ) {
        let notices = transitions(Some(&status(old)), &status(new));
        let recorded = notices.first().map(|one| (one.is_warning, one.reason.as_str()));
        assert_eq!(recorded, expected);
    }
}
