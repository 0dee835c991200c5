//! Chooses the next step of one attempt to roll an Argo CD Application back.
//!
//! The *baseline* here is the Application's state before the attempt. Belay has already stored it
//! in the *journal*, an annotation of the Rollback that keeps the driver's state through a crash.
//!
//! An attempt sets `targetRevision`, starts a sync and waits for its result. Belay never overwrites
//! what somebody else has set meanwhile, because that person or controller would set it again.

use belay_api::limits::clip;
use serde_json::{Value, json};

use super::{
    ApplicationSync, SyncAction,
    sources::{current_revisions, describe_revisions, has_revisions},
    syncs::Syncs,
};
use crate::{
    driver::{DeployState, DriverAnswer, DriverRequest},
    stored::journal::{Journal, SyncBaseline},
    support::json::{list, text},
};

/// The longest quotation from the message of a running sync.
const MAX_SYNC_MESSAGE: usize = 300;

/// An attempt whose journal is stored, with the Application as it was just read.
pub(super) struct Attempt<'a> {
    pub(super) application_sync: &'a ApplicationSync,
    pub(super) request: &'a DriverRequest,
    pub(super) journal: &'a Journal,
    pub(super) syncs: Syncs<'a>,
}

impl Attempt<'_> {
    /// Chooses the next step. Once there is a sync, the answer has `id` as the deployment's ID.
    pub(super) fn next_action_with_id(&self, id: String) -> SyncAction {
        match self.next_action() {
            SyncAction::Report(answer) if self.has_begun() => {
                SyncAction::Report(DriverAnswer { id: Some(id), ..answer })
            }
            SyncAction::Sync(body, answer) => {
                SyncAction::Sync(body, DriverAnswer { id: Some(id), ..answer })
            }
            action => action,
        }
    }

    fn next_action(&self) -> SyncAction {
        let is_overwritten = self.is_overwritten();

        // Without automated sync, the synced revision keeps running whatever the spec says.
        if self.is_set() || (is_overwritten && self.automated().is_none()) {
            if self.syncs.has_succeeded() {
                return self.report_success();
            }
            if self.syncs.is_busy() && self.has_begun() {
                return self.wait_for_sync("it is being synced");
            }
        }

        if self.request.withdraw {
            self.withdraw()
        } else if is_overwritten {
            self.report_overwritten()
        } else if !self.has_begun() {
            self.set_and_sync()
        } else if self.syncs.is_last_of_attempt() {
            self.report(DeployState::Failed, self.syncs.message())
        } else {
            self.report(DeployState::Superseded, "somebody else has synced something else since")
        }
    }

    /// Whether a sync of the Release has started during this attempt.
    fn has_begun(&self) -> bool {
        self.request.id.is_some() || self.syncs.has_begun()
    }

    /// Whether the Application's spec has the Release's revisions.
    fn is_set(&self) -> bool {
        has_revisions(&self.syncs.application["spec"], self.syncs.wanted)
    }

    /// Whether somebody else has set other revisions since the baseline.
    fn is_overwritten(&self) -> bool {
        if self.is_set() {
            return false;
        }

        let Syncs { application, wanted, baseline, .. } = self.syncs;
        // The baseline has only the revisions that Belay changes. The others were right already.
        let mut original = wanted.clone();
        original.extend(baseline.revisions.clone());
        if !has_revisions(&application["spec"], &original) {
            return true;
        }

        // The spec has the original revisions. If Belay's patch took effect, somebody has put them
        // back. A sync of the Release proves that it did, even if its response was lost.
        baseline.was_set || self.has_begun()
    }

    /// Returns `spec.syncPolicy.automated` if it is enabled, which it is unless it says otherwise.
    fn automated(&self) -> Option<&Value> {
        let automated = &self.syncs.application["spec"]["syncPolicy"]["automated"];
        let is_enabled = automated.is_object() && automated["enabled"] != false;
        if is_enabled { Some(automated) } else { None }
    }

    /// The revisions that the Application's spec has, for a message.
    fn describe_current(&self) -> String {
        describe_revisions(&current_revisions(self.syncs.application, self.syncs.wanted))
    }

    fn report(&self, state: DeployState, message: &str) -> SyncAction {
        SyncAction::Report(self.application_sync.answer(state, message))
    }

    fn report_success(&self) -> SyncAction {
        let message = if self.is_set() {
            "it is synced".to_owned()
        } else {
            let current = self.describe_current();
            format!("it is synced, but somebody set targetRevision to {current} for the next sync")
        };
        let answer = self.application_sync.answer(DeployState::Succeeded, &message);
        SyncAction::Report(DriverAnswer { finished: self.syncs.finished(), ..answer })
    }

    fn report_overwritten(&self) -> SyncAction {
        let owners = list(&self.syncs.application["metadata"]["ownerReferences"]);
        let author = match owners.iter().find(|owner| owner["kind"] == "ApplicationSet") {
            Some(set) => format!("its ApplicationSet {}", text(&set["name"])),
            None => "somebody".to_owned(),
        };

        let current = self.describe_current();
        let message = format!("{author} set its revision to {current}; roll back there");
        self.report(DeployState::Superseded, &message)
    }

    fn wait_for_sync(&self, summary: &str) -> SyncAction {
        let detail = match self.syncs.message() {
            "" => String::new(),
            message => format!(" ({})", clip(message, MAX_SYNC_MESSAGE)),
        };

        let ApplicationSync { application, namespace, .. } = self.application_sync;
        // An empty namespace means Argo CD's own, and the command then takes the bare name.
        let name = format!("{namespace}/{application}");
        let command = format!("argocd app terminate-op {}", name.trim_start_matches('/'));

        let message = format!("{summary}{detail}; if that sync hangs, end it: {command}");
        self.report(DeployState::Pending, &message)
    }

    /// Takes the next of three steps: set the revisions, store that they are set, and sync.
    fn set_and_sync(&self) -> SyncAction {
        let is_set = self.is_set();
        if is_set && !self.syncs.baseline.was_set {
            return SyncAction::Report(self.record_as_set());
        }
        if self.syncs.is_busy() {
            return self.wait_for_sync("Belay waits for somebody else's sync to end");
        }
        if !is_set {
            let patch =
                self.application_sync.build_patch(self.syncs.application, self.syncs.wanted);
            return SyncAction::Patch(patch, self.record_as_set());
        }
        self.start_sync()
    }

    /// Proposes a journal which says that the revisions are set.
    fn record_as_set(&self) -> DriverAnswer {
        let journal = self.journal.clone();
        let baseline = SyncBaseline { was_set: true, ..self.syncs.baseline.clone() };
        let message = "targetRevision is set";
        self.application_sync.propose_journal(journal, baseline, self.syncs.wanted, message)
    }

    fn start_sync(&self) -> SyncAction {
        let automated = self.automated();
        if automated.is_some() && self.syncs.is_comparison_stale() {
            // Wait for the comparison: it usually starts the sync, and it shows what would be
            // pruned.
            return self.report(DeployState::Pending, "Argo CD has not looked at the revision yet");
        }

        let prune = automated.is_some_and(|automated| automated["prune"] == true);
        let allows_empty = automated.is_some_and(|automated| automated["allowEmpty"] == true);
        let status = &self.syncs.application["status"];
        // Argo CD applies `allowEmpty` only to automated syncs, so enforce it here.
        if prune && !allows_empty && requires_pruning_all(list(&status["resources"])) {
            // Only `OutOfSync` shows that Argo CD has compared the revision and would prune.
            let is_out_of_sync = status["sync"]["status"] == "OutOfSync";
            let state = if is_out_of_sync { DeployState::Refused } else { DeployState::Pending };
            let message = "Argo CD finds no resources in that revision, and would prune all";
            return self.report(state, message);
        }

        let namespace = &self.application_sync.namespace;
        SyncAction::Sync(
            json!({ "appNamespace": namespace, "prune": prune, "infos": [self.syncs.mark] }),
            self.application_sync.answer(DeployState::Pending, "it is being synced"),
        )
    }

    /// Reverts Belay's own change, but nobody else's. This happens once Belay has given up on the
    /// Rollback, or another Release has become active meanwhile.
    fn withdraw(&self) -> SyncAction {
        let Syncs { application, wanted, baseline, .. } = self.syncs;
        let mut original = baseline.revisions.clone();
        original.retain(|index, _| wanted.contains_key(index));
        if !self.is_set() || original.is_empty() {
            let message = format!("Belay leaves targetRevision at {}", self.describe_current());
            return self.report(DeployState::Abandoned, &message);
        }

        let mut message =
            format!("Belay set targetRevision back to {}", describe_revisions(&original));
        if self.has_begun() && self.automated().is_none() {
            message.push_str("; what the failed sync applied stays until you sync it");
        }
        let patch = self.application_sync.build_patch(application, &original);
        SyncAction::Patch(patch, self.application_sync.answer(DeployState::Abandoned, &message))
    }
}

fn requires_pruning_all(resources: &[Value]) -> bool {
    !resources.is_empty() && resources.iter().all(|resource| resource["requiresPruning"] == true)
}
