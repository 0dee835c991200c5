//! Parses those objects in Helm's records that a rule may ask about.

use belay_render_rules::{
    chart_value::COMMENT_PREFIX,
    history::{History, PreviousObject, UnknownPrevious},
};
use serde_json::Value;

use super::{Observed, RecordsError};
use crate::program::{Context, cli::Fields};

/// The objects in Helm's records that a rule may ask about.
pub(crate) struct Revisions {
    /// The revision that Helm diffs against, and then a failed one after it.
    pub(crate) history: Result<History, RecordsError>,
    /// The revision that an automatic rollback restores, if that is another one.
    pub(crate) restored_on_failure: Option<History>,
}

impl Revisions {
    pub(crate) fn parse(context: &Context, observed: &Observed) -> Self {
        let is_needed = |document: &str| context.cli.keeps(Fields::All) || may_matter(document);
        let restored =
            observed.records.as_ref().ok().and_then(|records| records.restored_on_failure.as_ref());
        Self {
            history: observed.parse_history(is_needed),
            restored_on_failure: restored.map(|record| observed.parse_records([record], is_needed)),
        }
    }

    /// Looks up a rendered object in the revision that Helm diffs against. An object that only a
    /// failed upgrade created is taken from the newest revision.
    pub(crate) fn find(&self, object: &Value) -> Result<PreviousObject<'_>, UnknownPrevious> {
        match &self.history {
            Ok(history) => history.find(object),
            Err(why) => Err(UnknownPrevious::NoRecord(why.to_string())),
        }
    }

    /// Returns a rendered object as the deployed revision has it, and then a failed one after it.
    pub(crate) fn find_all(&self, object: &Value) -> Vec<PreviousObject<'_>> {
        self.history.iter().flat_map(|history| history.find_all(object)).collect()
    }
}

/// Whether a stored document may hold a workload, a Job or an autoscaler, or has the comment that
/// `belay` leaves when it edits a field.
fn may_matter(document: &str) -> bool {
    if document.contains(COMMENT_PREFIX) {
        return true;
    }

    // `TargetRef` matches an autoscaler's `scaleTargetRef` and a ScaledJob's `jobTargetRef`. CRDs
    // are left out, because one can be megabytes long and mentions all sorts of things.
    let words = ["apps/v1", "batch/v1", "TargetRef", "kind: Rollout"];
    !document.contains("\nkind: CustomResourceDefinition")
        && words.iter().any(|word| document.contains(word))
}
