//! Finds the notifications that one reconcile causes, as the controller does.

use std::sync::Arc;

use belay_engine::{
    Timestamp,
    notification::{Event, GithubSite, news::NotifiedTarget},
    observed::Observed,
    plan::Plan,
    settings::Settings,
};

pub(crate) const HELM_RELEASE: &str = "meta.helm.sh/release-name";

pub(crate) fn events_between(
    before: &Observed,
    after: &Observed,
    target: &str,
    plan: &Plan,
    settings: &Settings,
    now: Timestamp,
) -> Vec<Event> {
    let workload = after.workload.value().and_then(Option::as_ref);
    let [old_status, new_status] =
        [before, after].map(|observed| Some(&observed.target.value()?.as_ref()?.status));
    let subject = NotifiedTarget {
        namespace: "shop",
        target,
        workload,
        is_from_helm: workload
            .is_some_and(|workload| workload.annotations.contains_key(HELM_RELEASE)),
        status: new_status,
        releases: &after.releases.value().unwrap().iter().map(Arc::as_ref).collect::<Vec<_>>(),
        rollbacks: &after.rollbacks.value().unwrap().iter().collect::<Vec<_>>(),
        group: &after.neighbours.value().unwrap().group,
        settings,
        github: &GithubSite::default(),
        now,
    };

    let mut events = Vec::new();
    for new in subject.releases {
        let mut releases = before.releases.value().unwrap().iter();
        if let Some(old) = releases.find(|old| old.metadata.name == new.metadata.name) {
            events.extend(subject.events_for_release(old, new));
        }
    }
    for new in subject.rollbacks {
        let mut rollbacks = before.rollbacks.value().unwrap().iter();
        if let Some(old) = rollbacks.find(|old| old.metadata.name == new.metadata.name) {
            events.extend(subject.event_for_rollback(old, new));
        }
    }
    for (old, new) in before.automation.policies.iter().zip(&after.automation.policies) {
        events.extend(subject.event_for_policy(old, new));
    }
    if let Some(new) = new_status {
        events.extend(subject.events_for_target(old_status, new, &plan.messages));
    }
    events
}
