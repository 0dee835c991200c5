//! Says why no update has begun, once the rehearsal has come to rest.

use belay_api::target::{CandidateStatus, Gate, StalledReason};

use super::{
    Next, StoredMember, WaitingVersion,
    member::Member,
    rehearsal::Rehearsal,
    source::{is_update, lacks_image},
};
use crate::{
    history::last_activation,
    plan::{group, target_view::Target},
    stored::{blocked::Block, deploy::DeployRequest},
};

impl Rehearsal<'_> {
    /// Each member, with its objects as the cluster stores them.
    fn with_originals(&self) -> impl Iterator<Item = (&Member, &StoredMember)> {
        self.members.iter().zip(self.stored.members())
    }

    /// A member's candidates that may start one day without `allow`.
    fn open_candidates<'m>(&self, member: &'m Member) -> Vec<&'m CandidateStatus> {
        let target = self.target(member);
        let is_open = |candidate: &&CandidateStatus| match candidate.known_gate() {
            Some(Gate::Outranked) => false,
            Some(Gate::Blocked | Gate::WaitingForGroup) => {
                !target.as_ref().is_some_and(|target| is_blocked_for_good(target, &candidate.tag))
            }
            _ => is_update(candidate),
        };
        member.stored.candidates().iter().filter(is_open).collect()
    }

    /// The versions that wait at a gate, each with the member that holds it back.
    pub(super) fn waiting_versions(&self) -> Vec<WaitingVersion> {
        let mut all: Vec<WaitingVersion> = Vec::new();
        for (member, original) in self.with_originals() {
            for candidate in self.open_candidates(member) {
                // Only the operator knows what the registry has said, and how many rollouts run.
                let stored = original.candidate(&candidate.tag);
                let stored = stored.filter(|stored| lacks_image(stored) && lacks_image(candidate));
                let candidate = stored.unwrap_or(candidate);
                let Some(gate) = candidate.known_gate() else { continue };
                let message = match gate {
                    Gate::ConcurrencyLimit => "too many rollouts are under way".to_owned(),
                    _ => candidate.message.clone().unwrap_or_default(),
                };
                let waiting = WaitingVersion {
                    version: candidate.tag.clone(),
                    member: original.name.clone(),
                    gate,
                    message,
                };

                match all.iter_mut().find(|known| known.version == waiting.version) {
                    Some(known) if known.gate == Gate::WaitingForGroup && gate != known.gate => {
                        *known = waiting;
                    }
                    Some(_) => {}
                    None => all.push(waiting),
                }
            }
        }
        all
    }

    pub(super) fn conclude(&self) -> Next {
        if let Some(refusal) = self.refusal_of_request() {
            return Next::Unknown(format!("the operator may refuse it: {refusal}"));
        }
        let mut members = self.with_originals();
        if let Some(version) = members.find_map(|(member, original)| lost_update(member, original))
            && !self.is_manual
        {
            return Next::Unknown(format!("only the operator can tell whether {version} is next"));
        }

        let open: Vec<_> =
            self.members.iter().flat_map(|member| self.open_candidates(member)).collect();
        let is_undecided = self.members.iter().any(|member| member.is_undecided);
        if open.is_empty() && !is_undecided {
            return if self.is_manual { Next::NamedVersion } else { Next::NewVersion };
        }

        let mut members = self.with_originals();
        if let Some(stall) = members.find_map(|(member, original)| self.stall_of(member, original))
        {
            return stall;
        }
        if is_undecided || open.iter().any(|candidate| candidate.gate.is_none()) {
            return Next::Unknown("it depends on facts that only the operator has".to_owned());
        }
        Next::Waiting(self.waiting_versions())
    }

    /// A stall that stops updates. One that the operator does not report yet may come from a fact
    /// that only the operator has, unless the operator's settings are the cause.
    fn stall_of(&self, member: &Member, original: &StoredMember) -> Option<Next> {
        let reason = member.stored.stall()?;
        if reason.is_ended_by_update()
            || matches!(reason, StalledReason::BreakerOpen | StalledReason::CannotCompare)
        {
            return None;
        }

        let name = original.name.clone();
        let is_forbidden =
            reason == StalledReason::MigrationCannotStart && !self.settings.migrations;
        Some(if is_forbidden || original.stall() == Some(reason) {
            Next::Stalled { member: name, reason }
        } else {
            Next::Unknown(format!("{name} may stall ({reason})"))
        })
    }

    fn refusal_of_request(&self) -> Option<String> {
        if !self.change.is_deploy() {
            return None;
        }
        self.members.iter().find_map(|member| {
            let request =
                DeployRequest::from_workload(&member.stored.workload, &self.stored.prefix)?;
            Some(request.refusal()?.to_string())
        })
    }
}

fn is_blocked_for_good(target: &Target<'_>, version: &str) -> bool {
    let rank = target.rank_of_tag(version);
    let is_for_good = |block: &Block| block.until.is_none() && target.covers(block, version, &rank);
    if target.is_rejected(version) || group::blocks(target).any(is_for_good) {
        return true;
    }

    let is_allowed = target.unused_allow() == Some(version);
    !is_allowed && target.blocks().any(|(_, block)| is_for_good(block))
}

/// A version that the operator lists as an update, and the rehearsal does not. Without its date, a
/// tag may have no order.
fn lost_update<'s>(member: &Member, original: &'s StoredMember) -> Option<&'s str> {
    let is_lost = |candidate: &&CandidateStatus| {
        let has_run = member.stored.release_of(&candidate.tag).and_then(last_activation).is_some();
        is_update(candidate)
            && !has_run
            && !member.stored.candidate(&candidate.tag).is_some_and(is_update)
    };
    Some(&original.candidates().iter().find(is_lost)?.tag)
}
