//! Dry runs of applies. They run in the background, so that a slow webhook never delays a Rollback.

use std::{collections::BTreeMap, sync::Arc};

use belay_adapters::cluster::WriteScope;
use belay_engine::{observed::DryRun, plan::Intent};

use crate::{
    key::{Key, TargetId},
    operator::Operator,
};

impl Operator {
    /// Starts a dry run. The result is stored for `target`, even if another member of its group
    /// asked for it.
    pub(super) fn start_dry_run(self: &Arc<Self>, target: TargetId, intent: &Intent) {
        let Some(workload) = self.stores.workload(&target) else { return };
        let key = Key::Target(target.clone());

        // The task outlives this call, so it needs its own copies.
        let owned_key = key.clone();
        let owned_intent = intent.clone();
        let send = move |operator: Arc<Self>, ticket| async move {
            let scope = WriteScope {
                namespace: &target.namespace,
                target: &target.name,
                workload: Some(&workload.facts),
            };
            let answer = match operator.refusal_of_forbidden_image(&owned_intent) {
                Some(cause) => Err(cause),
                None => operator.writer.dry_run(scope, &owned_intent).await,
            };

            let now = operator.clock.now();
            operator.memory.if_present(&owned_key, |state| {
                // Another dry run may have replaced this one in the meantime.
                if !state.pending_dry_runs.is_pending(ticket) {
                    return;
                }
                match answer {
                    Ok(()) => state.record_accepted_dry_run(owned_intent, now),
                    Err(cause) => state.record_refused_apply(&owned_intent, cause, now),
                }
            });
            operator.stores.wake_peers(&workload);
        };

        let request = Box::new(intent.clone());
        self.memory.with(&key, |state| state.pending_dry_runs.cancel_others(&request));
        self.look_up(&key, |state| &mut state.pending_dry_runs, request, send);
    }

    /// The accepted dry runs of a target and of the other members of its group.
    pub(super) fn accepted_dry_runs(&self, target: &TargetId) -> BTreeMap<String, Arc<DryRun>> {
        let mut dry_runs = BTreeMap::new();
        for member in self.stores.target_and_peers(target) {
            let name = member.name.clone();
            let accepted = self
                .memory
                .if_present(&Key::Target(member), |state| state.accepted_dry_run.clone());
            if let Some(dry_run) = accepted.flatten() {
                dry_runs.insert(name.to_string(), dry_run);
            }
        }
        dry_runs
    }
}
