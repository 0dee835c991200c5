//! The gates at which a version waits for a person or for a window, and the choice of which waiting
//! versions to offer for approval.
//!
//! Each `check_` method returns the message of its gate, or `None` if the version passes.

use std::collections::BTreeSet;

use belay_api::{annotations::Approval, target::Gate};

use super::{
    Selection,
    gates::{GateRefusal, Gates, Ranked},
};
use crate::{
    annotations::Hold,
    approval::{ApprovalState, major_version, update_size},
    support::time,
};

/// How many approval requests stay open after a higher version of the same kind (patch, minor or
/// major) has appeared.
const MAX_EARLIER_REQUESTS: usize = 3;

impl Gates<'_> {
    fn approval(&self, candidate: &Ranked<'_>) -> Option<&ApprovalState> {
        self.context.approvals.get(candidate.release.tag.as_str())
    }

    fn update_size(&self, candidate: &Ranked<'_>) -> Approval {
        update_size(&candidate.rank, &self.running.rank)
    }

    pub(super) fn check_rejection(&self, candidate: &Ranked<'_>) -> Option<String> {
        let person = self.approval(candidate)?.rejected_by.as_ref()?;
        Some(format!("rejected by {person}"))
    }

    pub(super) fn check_hold(&self, candidate: &Ranked<'_>) -> Option<String> {
        let approval = self.approval(candidate);
        // An update that has begun goes on during a freeze, or a group would stay on two versions.
        // A hold on the target itself stops even such an update.
        let has_begun = approval.is_some_and(|approval| approval.has_begun);
        let held = match &self.settings.hold {
            Some(Hold::Running) => "the target".to_owned(),
            Some(Hold::Tag(tag)) => format!("the target at {tag}"),
            None if self.settings.is_frozen && !has_begun => "the namespace".to_owned(),
            None => return None,
        };

        match approval.and_then(|approval| approval.void_reason.as_ref()) {
            Some(void_reason) => Some(format!("a person holds {held}, and {void_reason}")),
            None => Some(format!("a person holds {held}")),
        }
    }

    pub(super) fn check_approval(&self, candidate: &Ranked<'_>) -> Option<String> {
        let smallest_to_approve = self.settings.approval?;
        if self.update_size(candidate) < smallest_to_approve {
            return None;
        }

        let approval = self.approval(candidate);
        // An update that has begun must finish, or a group would stay on two versions.
        if approval.is_some_and(|approval| approval.approved_by.is_some() || approval.has_begun) {
            return None;
        }

        let reason = approval
            .and_then(|approval| approval.void_reason.as_deref())
            .unwrap_or("it needs an approval");
        Some(reason.to_owned())
    }

    pub(super) fn check_window(
        &self,
        candidate: &Ranked<'_>,
        selection: &mut Selection,
    ) -> Option<String> {
        let window = self.settings.window.as_ref()?;
        let approval = self.approval(candidate);
        // `approve --now` waives the window, and an update that has begun finishes even after the
        // window has closed.
        if approval.is_some_and(|approval| approval.starts_now || approval.has_begun) {
            return None;
        }

        let opens =
            self.window_opening.get_or_init(|| window.closed_until(self.context.now)).as_ref()?;
        time::keep_earliest(&mut selection.window_opens, opens.timestamp());

        let intro = match approval {
            Some(ApprovalState { approved_by: Some(by), .. }) => {
                format!("{by} has approved it, and ")
            }
            Some(ApprovalState { void_reason: Some(reason), .. }) => format!("{reason}, and "),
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
    pub(super) fn limit_waiting_candidates(
        &self,
        candidates: &[Ranked<'_>],
        refusals: &mut [Option<GateRefusal>],
    ) {
        let next_major = candidates
            .iter()
            .zip(&*refusals)
            .filter(|(candidate, refusal)| {
                refusal.as_ref().is_some_and(|refusal| refusal.gate == Gate::Approval)
                    && self.update_size(candidate) == Approval::Major
            })
            .map(|(candidate, _)| major_version_of(candidate))
            .min();

        let mut seen_kinds = BTreeSet::new();
        let mut earlier_requests = 0;
        // Whether a higher candidate passes every gate, and whether one waits only for a window.
        let mut is_below_choice = false;
        let mut is_below_window = false;
        for (candidate, refusal) in candidates.iter().zip(refusals) {
            let gate = refusal.as_ref().map(|refusal| refusal.gate);
            let Some(gate) = gate.filter(|gate| gate.is_opened_by_approval()) else {
                is_below_choice |= refusal.is_none();
                continue;
            };

            // The candidates are sorted, so the first of each kind is the highest.
            let size = self.update_size(candidate);
            // Only `approval: all` holds a patch back, so that is the size of a patch.
            let is_patch = size == Approval::All;
            let is_next_major = next_major == Some(major_version_of(candidate));
            let is_best_of_kind = seen_kinds.insert((size, is_next_major));
            let stays = if is_below_choice {
                false
            } else if is_below_window {
                is_best_of_kind && is_patch
            } else if gate == Gate::Window || is_best_of_kind {
                true
            } else if self.approval(candidate).is_some_and(|approval| approval.is_requested) {
                earlier_requests += 1;
                earlier_requests <= MAX_EARLIER_REQUESTS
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

/// The numbers that identify the candidate's major version: `[2, 0, 0]` for 2.3.1, but `[0, 3, 0]`
/// for 0.3.1, because before 1.0 each minor version may break compatibility.
fn major_version_of(candidate: &Ranked<'_>) -> Option<[u64; 3]> {
    candidate.rank.version.as_ref().map(major_version)
}
