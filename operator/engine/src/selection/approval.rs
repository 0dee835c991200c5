//! The gates at which a version waits for a person or for a window, and the choice of which waiting
//! versions to offer for approval.

use std::collections::BTreeSet;

use belay_api::{annotations::Approval, shell::quote, target::Gate};

use super::{
    Selection,
    gates::{GateRefusal, Gates, Ranked},
};
use crate::{
    annotations::Hold,
    approval::{ApprovalState, major_line, size},
    time,
};

/// How many approval requests stay open after a higher version of the same kind (patch, minor or
/// major) has appeared.
const EARLIER_REQUESTS: usize = 3;

impl Gates<'_> {
    fn approval(&self, candidate: &Ranked<'_>) -> Option<&ApprovalState> {
        self.context.approvals.get(candidate.release.tag.as_str())
    }

    fn size(&self, candidate: &Ranked<'_>) -> Approval {
        size(&candidate.rank, &self.running.rank)
    }

    pub(super) fn rejected(&self, candidate: &Ranked<'_>) -> Option<String> {
        Some(format!("rejected by {}", self.approval(candidate)?.rejected_by.as_ref()?))
    }

    pub(super) fn held(&self, candidate: &Ranked<'_>) -> Option<String> {
        let approval = self.approval(candidate);
        let held = match &self.settings.hold {
            Some(Hold::Here) => "the target".to_owned(),
            Some(Hold::Tag(tag)) => format!("the target at {tag}"),
            None if !self.settings.is_frozen
                || approval.is_some_and(|approval| approval.has_begun) =>
            {
                return None;
            }
            None => "the namespace".to_owned(),
        };

        let void = approval
            .and_then(|approval| approval.void.as_ref())
            .map(|void| format!(", and {void}"));
        Some(format!("a person holds {held}{}", void.unwrap_or_default()))
    }

    pub(super) fn unapproved(&self, candidate: &Ranked<'_>) -> Option<String> {
        let approval = self.approval(candidate);
        if self.size(candidate) < self.settings.approval?
            || approval.is_some_and(|approval| approval.approved_by.is_some() || approval.has_begun)
        {
            return None;
        }

        let why = approval
            .and_then(|approval| approval.void.as_deref())
            .unwrap_or("it needs an approval");
        Some(format!("{why}; run: {} {}", self.command("approve"), quote(&candidate.release.tag)))
    }

    pub(super) fn outside_window(
        &self,
        candidate: &Ranked<'_>,
        selection: &mut Selection,
    ) -> Option<String> {
        let window = self.settings.window.as_ref()?;
        let approval = self.approval(candidate);
        if approval.is_some_and(|approval| approval.starts_now || approval.has_begun) {
            return None;
        }
        let opens = self.opening.get_or_init(|| window.closed_until(self.context.now)).as_ref()?;
        time::earlier(&mut selection.window_opens, opens.timestamp());

        let intro = match approval {
            Some(ApprovalState { approved_by: Some(by), .. }) => {
                format!("{by} has approved it, and ")
            }
            Some(ApprovalState { void: Some(void), .. }) => format!("{void}, and "),
            _ => String::new(),
        };
        Some(format!("{intro}the next window opens on {}", opens.strftime("%a %F at %R %Q")))
    }

    /// Marks most waiting candidates as outranked, because each one that is left becomes a Release
    /// and an approval request.
    ///
    /// Of those that wait for approval, it keeps the highest patch, the highest minor update, the
    /// highest version of the next major version, and the highest of any later one. Below a version
    /// that waits only for a window, it keeps only the highest patch, which a person may want to
    /// start at once.
    pub(super) fn thin_out(&self, candidates: &[Ranked<'_>], refusals: &mut [Option<GateRefusal>]) {
        let gate = |refusal: &Option<GateRefusal>| refusal.as_ref().map(|refusal| refusal.gate);
        let major = |candidate: &Ranked<'_>| candidate.rank.version.as_ref().map(major_line);
        let next_major = candidates
            .iter()
            .zip(&*refusals)
            .filter(|(candidate, refusal)| {
                gate(refusal) == Some(Gate::Approval) && self.size(candidate) == Approval::Major
            })
            .map(|(candidate, _)| major(candidate))
            .min();

        let mut kinds = BTreeSet::new();
        let mut earlier_requests = 0;
        let mut is_below_choice = false;
        let mut is_below_window = false;
        for (candidate, refusal) in candidates.iter().zip(refusals) {
            let Some(gate @ (Gate::Approval | Gate::Window)) = gate(refusal) else {
                is_below_choice |= refusal.is_none();
                continue;
            };

            let size = self.size(candidate);
            let is_best_of_kind = kinds.insert((size, next_major == Some(major(candidate))));
            let stays = if is_below_choice {
                false
            } else if is_below_window {
                is_best_of_kind && size == Approval::All
            } else if gate == Gate::Window || is_best_of_kind {
                true
            } else if self.approval(candidate).is_some_and(|approval| approval.is_requested) {
                earlier_requests += 1;
                earlier_requests <= EARLIER_REQUESTS
            } else {
                false
            };

            is_below_window |= gate == Gate::Window;
            if !stays {
                *refusal = Some(GateRefusal::new(Gate::Outranked, "a higher version comes first"));
            }
        }
    }
}
