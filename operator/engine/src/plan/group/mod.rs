//! Keeps the workloads of a group on one version.
//!
//! A group has no object of its own. Each member stays a target with its own Releases and reads the
//! other members' stored state, so the group converges after a crash at any write. It is not atomic.

mod advance;
mod copy;
mod migration;
mod retreat;

use belay_api::{annotations::AnnotationKey, target::Note};
use jiff::SignedDuration;

pub(super) use self::{
    advance::{
        blocks, explain_refusals, is_held, is_refused, obstacle, running_versions, unready_member,
    },
    copy::Copy,
    migration::{migrated, migrates, migration_template, releases},
    retreat::{follow_retreat, has_left, take_over_block},
};
use super::{
    findings::{Findings, Progress, Stall},
    target::{Member, Target},
};
use crate::{history::tag, time};

/// Helm writes the members one after the other, so their annotations may differ for this long before the
/// target stalls.
const SETTLES_WITHIN: SignedDuration = SignedDuration::from_mins(1);

fn report_mismatch(target: &Target<'_>, message: &str, findings: &mut Findings) {
    findings.note(Note::GroupDiffers, message);
    let since = target.was.note(Note::GroupDiffers).map_or(target.now, |note| note.since);
    let due = time::plus(since, SETTLES_WITHIN);
    if target.now >= due || target.was.stalled_by(&[Stall::GroupMismatch]).is_some() {
        findings.stall(Stall::GroupMismatch, message);
    } else {
        findings.wake(due);
    }
}

/// Reports what the target's status must say about other workloads, whatever it decides.
pub(super) fn report(target: &Target<'_>, findings: &mut Findings) {
    if let Some(message) = &target.group.mismatch {
        report_mismatch(target, message, findings);
    }
    let Some(running) = target.active.map(tag) else { return };
    let Some(group) = &target.config.group else {
        if let Some(other) = target.neighbours.rolled_back.get(running) {
            let message = format!(
                "{other} follows the same repository and was rolled back from {running}; if they \
                 must run one version, give both the same {}",
                target.settings.prefix.key(AnnotationKey::Group)
            );
            findings.note(Note::NeighbourRolledBack, message);
        }
        return;
    };
    // A member is not Ready while the group runs two versions.
    let differs = |peer: &Member<'_>| match peer.active.map(tag).or(peer.unrecorded.as_deref()) {
        Some(other) => (other != running).then(|| format!("runs {other}, not {running}")),
        None => peer.conditions.stall.map(|_| format!("does not run {running}")),
    };
    if let Some((peer, state)) = target.peers.iter().find_map(|peer| Some((peer, differs(peer)?))) {
        let cause = peer.cause(running).map(|cause| format!(": {cause}")).unwrap_or_default();
        let message = format!("{} of the group {group} {state}{cause}", peer.name);
        findings.progress(Progress::GroupSplit, message);
    }
}
