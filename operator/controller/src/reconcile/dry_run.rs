//! Dry runs of applies. They run in the background, so that a slow webhook never delays a Rollback.

use std::{collections::BTreeMap, sync::Arc};

use belay_adapters::cluster::Place;
use belay_engine::{observed::DryRun, plan::Intent};

use crate::{
    key::{Key, TargetId},
    operator::Operator,
};

impl Operator {
    /// Starts a dry run. The result is stored for `target`, even if another member of its group
    /// asked for it.
    pub(super) fn dry_run(self: &Arc<Self>, target: TargetId, intent: &Intent) {
        let Some(workload) = self.stores.workload(&target) else { return };
        let key = Key::Target(target.clone());

        let own_key = key.clone();
        let own_intent = intent.clone();
        let send = move |this: Arc<Self>, ticket| async move {
            let place = Place {
                namespace: &target.namespace,
                target: &target.name,
                workload: Some(&workload.facts),
            };
            let answer = match this.forbidden_image(&own_intent) {
                Some(cause) => Err(cause),
                None => this.writer.dry_run(place, &own_intent).await,
            };

            let now = this.clock.now();
            this.memory.with(&own_key, |state| {
                // Another dry run may have replaced this one in the meantime.
                if !state.dry_runs.is_pending(ticket) {
                    return;
                }
                match answer {
                    Ok(()) => state.accept(own_intent, now),
                    Err(cause) => state.refuse(&own_intent, cause, now),
                }
            });
            this.stores.wake_peers(&workload);
        };

        let request = Box::new(intent.clone());
        self.memory.of(&key, |state| state.dry_runs.cancel_others(&request));
        self.look_up(&key, |state| &mut state.dry_runs, request, send);
    }

    /// The accepted dry runs of a target and of the other members of its group.
    pub(super) fn dry_runs(&self, target: &TargetId) -> BTreeMap<String, Arc<DryRun>> {
        let accepted = |member: TargetId| {
            let name = member.name.clone();
            let dry_run =
                self.memory.with(&Key::Target(member), |state| state.dry_run.clone())??;
            Some((name.to_string(), dry_run))
        };
        self.stores.with_peers(target).into_iter().filter_map(accepted).collect()
    }
}
