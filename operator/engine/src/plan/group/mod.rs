//! Keeps the workloads of a group on one version.
//!
//! A group has no object of its own. Each member stays a target with its own Releases and reads the
//! other members' stored state, so the group converges after a crash at any write. It is not atomic.

mod advance;
mod migration;
mod retreat;

use belay_api::{annotations::AnnotationKey, target::Note};

pub(super) use self::{
    advance::{blocks, is_held, obstacle, running_versions, unready_member},
    migration::{migrated, migrates, migration_template, releases},
    retreat::{follow_retreat, has_left, take_over_block},
};
use super::{
    findings::{Findings, Progress, Stall},
    target::{Member, Target},
};
use crate::{history::tag, observed::Peer};

/// Why the members cannot move together, if their annotations disagree.
fn mismatch(target: &Target<'_>) -> Option<String> {
    let (config, prefix) = (&target.config, &target.settings.prefix);
    let group = config.group.as_ref()?;
    if target.peers.len() >= Peer::MAX_MEMBERS {
        return Some(format!("the group {group} has more than {} members", Peer::MAX_MEMBERS));
    }
    let peers = || target.peers.iter().filter_map(|one| Some((one, one.config.as_deref()?)));
    let disagree = |one: &str, other: &str, key: String| {
        format!("{one} and {other} are in the group {group}, but differ in {key}")
    };
    let name = config.target.as_str();
    for (peer, other) in peers() {
        // These annotations decide which version a member chooses.
        let agreement = [
            (AnnotationKey::Repo, other.repo == config.repo),
            (AnnotationKey::Range, other.range == config.range),
            (AnnotationKey::Prereleases, other.prereleases == config.prereleases),
            (AnnotationKey::TagPattern, other.tag_pattern == config.tag_pattern),
            (AnnotationKey::MinAge, other.min_age == config.min_age),
            (AnnotationKey::Approval, other.approval == config.approval),
            (AnnotationKey::Window, other.window == config.window),
        ];
        if let Some((key, _)) = agreement.into_iter().find(|(_, is_same)| !is_same) {
            return Some(disagree(name, &peer.name, prefix.key(key)));
        }
    }
    let before = prefix.key(AnnotationKey::Before);
    let migrations = migration::annotations(target);
    let first = migrations.first()?;
    if let Some(other) = migrations.iter().find(|other| other.template != first.template) {
        return Some(disagree(first.member, other.member, before));
    }
    // A CronJob moves last, so it cannot run what must come first.
    first.is_cron_job.then(|| {
        format!(
            "in the group {group} only the CronJob {} has {before}; put it on a Deployment or \
             StatefulSet",
            first.member
        )
    })
}

/// Reports what the target's status must say about other workloads, whatever it decides.
pub(super) fn report(target: &Target<'_>, findings: &mut Findings) {
    if let Some(message) = mismatch(target) {
        findings.stall(Stall::GroupMismatch, message);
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
