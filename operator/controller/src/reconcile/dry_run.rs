//! Dry runs of applies. They run in the background, so that a slow webhook never delays a Rollback.

use std::{collections::BTreeMap, sync::Arc};

use belay_adapters::cluster::{ErrorClass, RequestError, WriteResult, WriteScope};
use belay_api::limits::{ITEM_MESSAGE, clip};
use belay_connect::error_chain;
use belay_engine::{
    observed::{DryRun, RefusalCause, Write},
    plan::Intent,
};

use crate::{
    key::{Key, TargetId},
    lookups::Ticket,
    operator::Operator,
    stores::{Kind, Workload},
};

impl Operator {
    /// Starts a dry run. The result is stored for `target`, even if another member of its group
    /// asked for it.
    pub(super) fn start_dry_run(self: &Arc<Self>, target: TargetId, intent: &Intent) {
        let Some(workload) = self.stores.workload(&target) else { return };
        let key = Key::Target(target.clone());

        // The task outlives this call, so it needs its own copy.
        let owned_intent = intent.clone();
        let send = move |operator: Arc<Self>, ticket| async move {
            operator.send_dry_run(target, &workload, owned_intent, ticket).await;
        };

        let request = Box::new(intent.clone());
        self.memory.with(&key, |state| state.pending_dry_runs.cancel_others(&request));
        self.look_up(&key, |state| &mut state.pending_dry_runs, request, send);
    }

    /// Sends a dry run, stores its result, and wakes the other members of the group.
    async fn send_dry_run(
        &self,
        target: TargetId,
        workload: &Workload,
        intent: Intent,
        ticket: Ticket,
    ) {
        let scope = WriteScope {
            namespace: &target.namespace,
            target: &target.name,
            workload: Some(&workload.facts),
        };
        let key = Key::Target(target.clone());
        let answer = match self.refusal_of_forbidden_image(&intent) {
            Some(cause) => Err(cause),
            None => match self.writer.dry_run(scope, &intent).await {
                Ok(WriteResult::Refused(cause)) => Err(cause),
                Ok(_) => Ok(()),
                Err(error) => Err(self.handle_failed_dry_run(&key, workload, &error)),
            },
        };

        let now = self.clock.now();
        self.memory.if_present(&key, |state| {
            // Another dry run may have replaced this one in the meantime.
            if !state.pending_dry_runs.is_pending(ticket) {
                return;
            }
            match answer {
                Ok(()) => state.record_accepted_dry_run(intent, now),
                Err(cause) => state.record_failure(Write::Apply(Box::new(intent)), cause, now),
            }
        });
        self.stores.wake_peers(workload);
    }

    /// The plan decides when to try again. But an apply waits for its dry run, so the conflicts of
    /// that dry run count like those of a write.
    fn handle_failed_dry_run(
        &self,
        key: &Key,
        workload: &Workload,
        error: &RequestError,
    ) -> RefusalCause {
        self.obey_retry_after(key, error);
        if error.class() == ErrorClass::Conflict {
            let id = &workload.id;
            let object = self.written_object(Some(Kind::Workload(id.kind)), id.sibling(&id.name));
            self.count_conflict(key, object, &error_chain(error));
        }
        RefusalCause::Failed { message: clip(&error_chain(error), ITEM_MESSAGE) }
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
