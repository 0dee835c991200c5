//! Finds syncs of the Release in an Application's status, whoever started them.
//!
//! Automated sync often deploys a new revision before Belay asks for it. So Belay cannot wait for
//! its own sync alone: any sync counts that deploys the Release's revisions in full.

use jiff::Timestamp;
use serde_json::Value;

use super::sources::{has_revisions, sources};
use crate::{
    stored::journal::{SourceRevisions, SyncBaseline},
    support::json::{list, text},
};

/// The syncs of an Application during one attempt of a Rollback.
pub(super) struct Syncs<'a> {
    pub(super) application: &'a Value,
    pub(super) wanted: &'a SourceRevisions,
    /// The Application's state before this attempt, which tells earlier syncs from new ones.
    pub(super) baseline: &'a SyncBaseline,
    /// The `info` entry that marks this attempt's own sync.
    pub(super) mark: &'a Value,
}

impl<'a> Syncs<'a> {
    fn status(&self) -> &'a Value {
        &self.application["status"]
    }

    fn operation_state(&self) -> &'a Value {
        &self.status()["operationState"]
    }

    /// Returns the requested operation, or else the last one.
    fn operation(&self) -> &'a Value {
        let requested = &self.application["operation"];
        if requested.is_null() { &self.operation_state()["operation"] } else { requested }
    }

    pub(super) fn message(&self) -> &'a str {
        text(&self.operation_state()["message"])
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.application["operation"].is_null()
            || matches!(text(&self.operation_state()["phase"]), "Running" | "Terminating")
    }

    /// Whether Argo CD has yet to compare the cluster with the Release's revisions.
    pub(super) fn is_comparison_stale(&self) -> bool {
        let compared = &self.status()["sync"]["comparedTo"];
        !compared.is_null() && !has_revisions(compared, self.wanted)
    }

    /// Whether a sync deployed the Release. This also compares the commit, because
    /// `argocd app sync --revision` syncs another one without changing `targetRevision`.
    fn is_of_release(&self, sync: &Value) -> bool {
        if !has_revisions(sync, self.wanted) {
            return false;
        }
        // The commits in a stale comparison are those of another revision.
        if self.is_comparison_stale() {
            return true;
        }

        let compared = &self.status()["sync"];
        ["revision", "revisions"]
            .iter()
            .all(|key| sync[key].is_null() || compared[key].is_null() || sync[key] == compared[key])
    }

    /// Whether Belay requested the last operation for this attempt.
    fn is_marked(&self) -> bool {
        list(&self.operation()["info"]).contains(self.mark)
    }

    /// Whether the last operation deploys the Release. A person's partial sync does not count.
    /// Self-healing does: it lists only the drifted resources, but follows a full sync.
    fn last_deploys_release(&self) -> bool {
        let operation = self.operation();
        let result = &self.operation_state()["syncResult"];
        let requested = &operation["sync"];
        let sync = if sources(result).is_empty() { requested } else { result };
        // Belay's own request is a full sync and names no sources, so it counts even before its
        // result lists them.
        if self.is_marked() {
            return sources(sync).is_empty() || has_revisions(sync, self.wanted);
        }

        let is_dry_run = requested["dryRun"] == true;
        let is_partial = !list(&requested["resources"]).is_empty()
            && operation["initiatedBy"]["automated"] != true;
        !is_dry_run && !is_partial && self.is_of_release(sync)
    }

    /// Whether the last operation deploys the Release and belongs to this attempt.
    pub(super) fn is_last_of_attempt(&self) -> bool {
        let is_new = self.is_marked()
            || !self.application["operation"].is_null()
            || text(&self.operation_state()["startedAt"]) != self.baseline.last_sync;
        is_new && self.last_deploys_release()
    }

    /// Returns the full syncs that succeeded since the baseline, oldest first.
    fn history(&self) -> impl Iterator<Item = &'a Value> {
        let since = self.baseline.last_history;
        let entries = list(&self.status()["history"]);
        entries.iter().filter(move |entry| since.is_none_or(|since| history_id(entry) > since))
    }

    /// Whether any sync of the Release started during this attempt.
    pub(super) fn has_begun(&self) -> bool {
        self.is_marked()
            || self.is_last_of_attempt()
            || self.history().any(|entry| self.is_of_release(entry))
    }

    /// Whether Argo CD's latest deployment is the Release.
    pub(super) fn has_succeeded(&self) -> bool {
        // A running sync of something else may replace whatever the history shows.
        if self.is_busy() && !self.last_deploys_release() {
            return false;
        }

        // A sync from before this attempt counts too, if the cluster still matches it.
        let is_in_sync = self.status()["sync"]["status"] == "Synced" && !self.is_comparison_stale();
        let last_succeeded = !self.is_busy()
            && self.operation_state()["phase"] == "Succeeded"
            && (self.is_last_of_attempt() || (is_in_sync && self.last_deploys_release()));
        last_succeeded || self.history().last().is_some_and(|entry| self.is_of_release(entry))
    }

    /// When the last full sync ended.
    pub(super) fn finished(&self) -> Option<Timestamp> {
        let time = match self.history().last() {
            Some(entry) => &entry["deployedAt"],
            None => &self.operation_state()["finishedAt"],
        };
        text(time).parse().ok()
    }
}

/// The ID of an entry in an Application's history. Argo CD omits it if it is 0.
pub(super) fn history_id(entry: &Value) -> i64 {
    entry["id"].as_i64().unwrap_or_default()
}
