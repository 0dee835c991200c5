//! Turns the changes that a write made into notifications.

use std::sync::Arc;

use belay_api::AutomatedRollbackPolicy;
use belay_engine::{
    notification::{Event, news::Subject},
    plan::Step,
};

use crate::{
    key::{Key, TargetId},
    operator::Operator,
};

impl Operator {
    /// Queues the events that `find` returns. It runs only if there is a webhook.
    pub(crate) fn notify<E: IntoIterator<Item = Event>>(
        &self,
        key: &Key,
        target: &str,
        find: impl FnOnce(&Subject<'_>) -> E,
    ) {
        let Some(notifier) = &self.notifier else { return };
        let namespace = key.namespace();
        let snapshot = self.stores.snapshot(&Key::Target(TargetId::new(namespace, target)));
        let releases: Vec<_> = snapshot.releases.iter().map(Arc::as_ref).collect();
        let rollbacks: Vec<_> = snapshot.rollbacks.iter().map(Arc::as_ref).collect();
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

    /// The policy whose status a step is about to write. Afterwards the watch may already have replaced it.
    pub(crate) fn policy_before(&self, key: &Key, step: &Step) -> Option<AutomatedRollbackPolicy> {
        let Step::PolicyStatus { name, .. } = step else { return None };
        let (policies, _) = self.stores.automation(key.target()?);
        policies.into_iter().find(|policy| policy.metadata.name.as_ref() == Some(name))
    }
}
