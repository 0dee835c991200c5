//! Predicts which version starts after a `resume`.
//!
//! During a hold, the status shows every newer version at the gate `Hold`, although some would then
//! wait for an approval or a window. So the operator's rules select among them once more, with the
//! objects as `resume` will leave them.

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    target::{CandidateStatus, Gate},
};
use belay_engine::{
    history::{images, is_same_tag, tag},
    plan::{ClosedGate, UpdateForecast, foresee_next_update},
    stored::{blocked::Block, rejected::Rejected},
};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::Members;
use crate::facts::{
    obstacle::{describe_gate, is_eligible},
    snapshot::{Fact, Snapshot},
};

/// What a `resume` changes.
#[derive(Clone, Copy)]
pub struct Resumption<'a> {
    pub ends_hold: bool,
    pub allow: Option<&'a str>,
}

impl Resumption<'_> {
    /// Says what the operator does next. Returns `None` if no newer version is known. The snapshot
    /// needs its members.
    pub fn describe_next_update(
        self,
        snapshot: &Snapshot,
        prefix: &AnnotationPrefix,
        now: Timestamp,
    ) -> Option<String> {
        let members = snapshot.require_members().unwrap_or(std::slice::from_ref(snapshot));
        let resumed = |member: &Snapshot| self.apply(member, member.name == snapshot.name, prefix);
        let all: Vec<_> = members.iter().map(resumed).collect();
        let is_held =
            |member: &&Snapshot| member.live(prefix).is_some_and(|live| live.is_held(prefix));
        if let Some(held) = all.iter().find(is_held) {
            return Some(format!("nothing, while {} is on hold", held.name));
        }

        let members = Members { all: &all, is_frozen: false, prefix, now };
        let (observed, settings) = members.engine_input(all.first()?).ok()?;
        let Some(UpdateForecast { version, gate }) = foresee_next_update(&observed, &settings, now)
        else {
            let waiting = snapshot.status()?.candidates.iter().find(|next| is_eligible(next))?;
            return Some(format!("{} waits: {}", waiting.tag, describe_gate(waiting)?));
        };
        if let Some(ClosedGate { gate, message }) = gate {
            return Some(format!("{version} waits: {gate}: {message}"));
        }

        // During a hold, the operator does not ask the registry.
        let mut releases = snapshot.releases.values();
        let is_checked =
            releases.any(|release| version == tag(release) && !images(release).is_empty());
        let condition = if is_checked { "" } else { ", if the registry has its image" };
        Some(format!("Belay deploys {version}{condition}"))
    }

    /// Returns a member as it will be afterwards.
    fn apply(self, member: &Snapshot, is_named: bool, prefix: &AnnotationPrefix) -> Snapshot {
        let mut member = member.clone();
        if let Fact::Known(Some(workload)) = &mut member.workload {
            let annotations = workload.annotations_mut();
            if is_named && self.ends_hold {
                annotations.remove(&prefix.key(AnnotationKey::Hold));
            }
            annotations
                .extend(self.allow.map(|tag| (prefix.key(AnnotationKey::Allow), tag.into())));
            // Only the operator knows how old a version is, and its gate `Age` says so.
            annotations.remove(&prefix.key(AnnotationKey::MinAge));
        }

        if let Fact::Known(Some(target)) = &mut member.target
            && let Some(status) = &mut target.value.status
        {
            status.candidates.retain(may_be_selected);
        }

        if let (Some(allowed), Fact::Known(releases)) = (self.allow, &mut member.releases) {
            for release in releases.iter_mut().map(|release| &mut release.value) {
                let rejections = Rejected::all_from_release(release, prefix);
                let others = rejections.filter(|rejection| !is_same_tag(rejection.tag, allowed));
                let others = Rejected::to_annotation(others).unwrap_or_default();
                let annotations = release.annotations_mut();
                annotations.insert(prefix.key(AnnotationKey::Rejected), others);
                annotations
                    .entry(prefix.key(AnnotationKey::Blocked))
                    .and_modify(forget_use_of_allow);
            }
        }
        member
    }
}

/// Whether a candidate is an update, and waits for nothing that only the operator can see.
fn may_be_selected(candidate: &CandidateStatus) -> bool {
    match candidate.known_gate() {
        Some(Gate::Outranked) => true,
        Some(gate) if gate == Gate::Age || gate.step() == Gate::WaitingForImage.step() => false,
        _ => is_eligible(candidate),
    }
}

/// `resume` has the operator clear an earlier use of `allow` from a block.
fn forget_use_of_allow(annotation: &mut String) {
    if let Ok(block) = Block::parse(annotation) {
        *annotation = Block { allowed: None, ..block }.to_annotation();
    }
}
