//! When a member may move forward.

use belay_api::{annotations::Mode, reasons::ReleaseReadyReason};

use super::{Member, mismatch};
use crate::{
    annotations::TargetSettings,
    block::Block,
    history::{self, is_healthy, is_update, must_roll_back, open_activation, reason},
    migration::Outcome,
    plan::target::Target,
    selection::Candidate,
    workload::WorkloadKind,
};

/// The other members' blocks, except those that their `allow` overrides.
pub(crate) fn blocks<'t>(target: &'t Target<'_>) -> impl Iterator<Item = &'t Block> {
    target.peers.iter().flat_map(|peer| {
        let blocks = peer.blocks.iter().map(|(_, block)| block);
        blocks.filter(|block| !peer.overrides(block, &block.from.tag))
    })
}

/// Why the group must not take a candidate.
///
/// Holds and blocks are read from the workloads and Releases themselves, because a member's status
/// can be stale.
pub(crate) fn obstacle(target: &Target<'_>, candidate: &Candidate) -> Option<String> {
    let tag = &candidate.tag;
    let refusal = |peer: &Member<'_>| {
        let Some(config) = &peer.config else { return Some("has invalid annotations".to_owned()) };
        let is_blocked = peer.blocks.iter().any(|(_, block)| {
            // A member that runs a version inside another one's block was allowed to.
            let is_allowed =
                peer.overrides(block, tag) || (peer.runs(tag) && block.from.tag != *tag);
            target.covers(block, tag, &candidate.rank) && !is_allowed
        });
        if is_blocked || (peer.runs(tag) && peer.active.is_some_and(must_roll_back)) {
            let cause = peer.cause(tag).map(|cause| format!(": {cause}"));
            Some(format!("refuses {tag}{}", cause.unwrap_or_default()))
        } else if peer.is_rolling_back() {
            Some("is rolling back".to_owned())
        } else if config.hold.is_some() {
            Some("is held".to_owned())
        } else {
            (config.mode == Mode::Observe).then(|| "is only observed".to_owned())
        }
    };
    let by_peer = |peer: &Member<'_>| Some(format!("{} {}", peer.name, refusal(peer)?));
    mismatch(target).or_else(|| target.peers.iter().find_map(by_peer))
}

/// Why a member that could apply `tag` still waits for another one.
pub(crate) fn unready_member(target: &Target<'_>, tag: &str) -> Option<String> {
    let mut behind = target.peers.iter().filter(|peer| peer.is_behind(tag));
    let describe = |peer: &Member<'_>, state: &str| {
        let cause = peer.cause(tag).map(|cause| format!(": {cause}")).unwrap_or_default();
        format!("{} {state}{cause}", peer.name)
    };
    if let Some(peer) = behind.clone().find(|peer| !peer.is_ready_for(tag)) {
        return Some(describe(peer, &format!("cannot take {tag} yet")));
    }
    // The member that runs the migration moves as soon as that has succeeded.
    let migrating = migration(target, tag).map(|(member, _)| member);
    if let Some(peer) = behind.find(|peer| migrating == Some(&peer.name)) {
        return Some(describe(peer, "migrates and moves first"));
    }
    // A Job outlasts a change of `before` or of the members.
    let is_migrating = |peer: &&Member<'_>| {
        let mut records = peer.peer.releases.iter().filter_map(|one| target.migration(one));
        records.any(|record| record.outcome == Outcome::Running)
    };
    if let Some(peer) = target.peers.iter().find(is_migrating) {
        return Some(describe(peer, "runs a migration"));
    }
    let is_done = |peer: &Member<'_>| {
        peer.runs(tag)
            && peer.active.is_some_and(|active| {
                is_healthy(active)
                    || reason(active, "Ready") == Some(ReleaseReadyReason::ScaledToZero)
            })
    };
    let mut judged = target.peers.iter().filter(|peer| is_cron_job(target) && !peer.is_cron_job());
    let peer = judged.find(|peer| !is_done(peer))?;
    Some(format!("a CronJob moves last, and {} is not healthy on {tag} yet", peer.name))
}

fn is_cron_job(target: &Target<'_>) -> bool {
    target.workload.kind == WorkloadKind::CronJob.as_str()
}

/// The annotations of these peers and of the target, and whether each is a CronJob.
fn members<'t>(
    target: &'t Target<'_>,
    peers: impl Iterator<Item = &'t Member<'t>>,
) -> impl Iterator<Item = (&'t TargetSettings, bool)> {
    let peers = peers.filter_map(|peer| Some((peer.config.as_deref()?, peer.is_cron_job())));
    peers.chain([(&*target.config, is_cron_job(target))])
}

/// A member's annotation `before`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Migration<'t> {
    pub(super) is_cron_job: bool,
    pub(super) member: &'t str,
    pub(super) template: &'t str,
}

/// Every member sees the same order.
pub(super) fn migrations<'t>(target: &'t Target<'_>) -> Vec<Migration<'t>> {
    let mut all: Vec<_> = members(target, target.peers.iter())
        .filter_map(|(config, is_cron_job)| {
            let (member, template) = (config.target.as_str(), config.before.as_deref()?);
            Some(Migration { is_cron_job, member, template })
        })
        .collect();
    all.sort();
    all
}

/// The template of the migration, if this target must run it for `tag`.
pub(crate) fn migration_template<'t>(target: &'t Target<'_>, tag: &str) -> Option<&'t str> {
    let (member, template) = migration(target, tag)?;
    (member == target.config.target.as_str()).then_some(template)
}

/// The member that runs the migration for `tag`, and its template. It is one that has yet to move, and
/// has `before` if possible.
fn migration<'t>(target: &'t Target<'_>, tag: &str) -> Option<(&'t str, &'t str)> {
    // Belay has moved a member already, so this one has joined after the group's migration.
    let has_run = target.peers.iter().filter(|peer| peer.runs(tag)).any(|peer| {
        peer.active.is_some_and(|one| open_activation(one).is_some_and(|open| is_update(one, open)))
    });
    let template = migrations(target).first().filter(|_| !has_run)?.template;
    let behind = target.peers.iter().filter(|peer| peer.is_behind(tag));
    let (first, _) = members(target, behind).min_by_key(|(config, is_cron_job)| {
        (*is_cron_job, config.before.is_none(), config.target.as_str())
    })?;
    Some((first.target.as_str(), template))
}

/// The versions that the other members run.
pub(crate) fn running_versions<'t>(target: &'t Target<'_>) -> impl Iterator<Item = &'t str> {
    target.peers.iter().filter_map(|peer| peer.active.map(history::tag))
}
