//! Rolls a target back when another member of its group has gone back to an earlier version.
//!
//! A member that follows writes no block of its own. The block of the member that went back first
//! applies to the whole group, so `allow` on that member, or the expiry of a temporary block, frees them
//! all. Only if that member leaves the group does each follower write the block itself.

use belay_api::{Release, reasons::BlockedReason};
use jiff::Timestamp;

use super::{Copy, Member};
use crate::{
    block::{Block, MIGRATION},
    history::{
        Evidence, created, from_release, images, is_applied, is_first_pin, is_group_rollback,
        is_proven, is_same, is_system, last_activation, name, open_activation, tag, version,
    },
    message::Message,
    plan::{
        Step,
        findings::{Findings, Stall},
        target::Target,
    },
    stored,
};

/// A member's move back from a version that this target has.
struct Retreat<'t> {
    member: &'t Member<'t>,
    to: &'t str,
    /// `None` until the member's activation has ended.
    at: Option<Timestamp>,
    is_by_person: bool,
    /// See [`Member::has_skipped`].
    has_skipped: bool,
}

fn retreats<'t>(target: &'t Target<'_>, ours: &'t Release) -> impl Iterator<Item = Retreat<'t>> {
    let retreat = move |peer: &'t Member<'t>, left: &Release, block: &'t Block| {
        let end = block.to.as_ref().filter(|_| block.ordinal != MIGRATION)?;
        // The member may have moved again since the block, forward or further back, so its active
        // Release says where it is. Between two activations it has none, and its position is unknown.
        let active = peer.active?;
        let to = if is_same(active, left) { &*end.tag } else { tag(active) };
        let is_by_person = matches!(
            block.reason,
            BlockedReason::RolledBackByHelm | BlockedReason::RolledBackByPerson
        ) || (peer.peer.rollback.as_ref())
            .is_some_and(|one| !is_system(one) && from_release(one) == Some(name(left)));
        // A failure says nothing about the versions that the member never ran.
        let has_skipped = peer.has_skipped(left, block);
        let concerns_us = block.from.tag == tag(ours)
            || ((is_by_person || has_skipped) && target.blocks_release(block, ours));
        // Digests have no order, so any other digest ranks as a step back. A later update of the member
        // must not be mistaken for one.
        let has_updated = version(left).is_digest()
            && !is_same(active, left)
            && open_activation(active).is_some_and(|open| is_applied(active, open));
        let is_behind = to != tag(ours)
            && !has_updated
            && target.rank_of_tag(to).is_back_from(&target.rank(ours));
        (concerns_us && is_behind && !peer.overrides(block, tag(ours))).then_some(Retreat {
            member: peer,
            to,
            at: block.left,
            is_by_person,
            has_skipped,
        })
    };
    let peers = target.peers.iter();
    peers.filter(|peer| peer.follows(&target.config.repo)).flat_map(move |peer| {
        peer.blocks.iter().filter_map(move |(left, block)| retreat(peer, left, block))
    })
}

/// Whether another member has gone back from this Release's version.
pub(crate) fn has_left(target: &Target<'_>, release: &Release) -> bool {
    retreats(target, release).next().is_some()
}

/// Creates the Rollback that follows another member's, or stalls if there is nowhere to go.
pub(crate) fn follow_retreat(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let (group, active) = (target.config.group.as_ref()?, target.active?);
    let open = open_activation(active)?;
    if target.history.has_pending() || target.history.system_rollback(active).is_some() {
        return None;
    }
    // A version that a person chose after the retreat stays.
    let retreat = retreats(target, active).find(|retreat| {
        is_applied(active, open) || retreat.at.is_none_or(|at| open.start_time.0 <= at)
    })?;
    let reason = format!(
        "{} of the group {group} went back from {} to {}",
        retreat.member.name,
        tag(active),
        retreat.to
    );
    let Some(to) = destination(target, active, &retreat) else {
        let is_missing = target
            .history
            .release(&target.release_name(retreat.to))
            .is_none_or(|own| images(own).is_empty());
        let copy = retreat.member.release(retreat.to).filter(|_| is_missing);
        if let Some(copy) = copy.and_then(|theirs| Copy::of(target, theirs)) {
            return copy.store(target, findings).break_value();
        }
        // Wait: this target sees the other member's Release of that version only once the member is
        // moving to it.
        if is_missing && retreat.at.is_none() {
            return None;
        }
        let message = Message::advising(
            format!("{reason}, but this member has no usable Release of {}", retreat.to),
            format!("see {}", target.command("history")),
        );
        findings.stall(Stall::RollbackFailed, message);
        return None;
    };
    let mut rollback = target.history.new_rollback(active, open.ordinal, &reason);
    rollback.spec.initiated_by.principal = stored::group_principal(group);
    name(to).clone_into(&mut rollback.spec.to_release_ref.name);
    // The destination may never have been judged healthy, for example if this member had no replicas.
    rollback.spec.force = !is_proven(to);
    Some(Step::CreateRollback(Box::new(rollback)))
}

/// After this target has followed a rollback of its group, blocks the version that it left, once no
/// other member has a block for that version any more.
pub(crate) fn take_over_block(target: &Target<'_>) -> Option<Step> {
    let rollback = target.history.rollbacks.iter().rfind(|one| is_group_rollback(one))?;
    let (left, active) = (target.history.release(from_release(rollback)?)?, target.active?);
    let (ordinal, rank) = (last_activation(left)?.ordinal, target.rank(left));
    let is_held_by = |peer: &Member<'_>| {
        // An expired block counts too. Its expiry has freed the group, and a new block would undo that.
        let mut blocks = peer.summary.blocks.iter().map(|(_, block)| block);
        peer.runs(tag(left))
            || blocks.any(|block| block.covers(tag(left), &rank, &target.config.tag_pattern))
    };
    let has_run_again = Some(last_activation(left)?.start_time.0) > created(&rollback.metadata);
    let is_due = target.rank(active).is_back_from(&rank)
        && !has_run_again
        && target.block_of(left, ordinal).is_none()
        && !target.is_blocked(left)
        && !target.peers.iter().any(is_held_by);
    is_due.then(|| target.block_down_to(left, ordinal, tag(active), BlockedReason::RolledBack))?
}

fn destination<'a>(
    target: &Target<'a>,
    active: &'a Release,
    retreat: &Retreat<'_>,
) -> Option<&'a Release> {
    // If the member that failed was several versions behind, this target returns only to its own
    // previous version, and not all the way down to that member's.
    let previous = target.destinations(active).first().copied().filter(|previous| {
        let rank = target.rank(previous);
        !retreat.is_by_person
            && !retreat.has_skipped
            && rank.is_above(&target.rank_of_tag(retreat.to))
            && rank.is_below(&target.rank(active))
    });
    if previous.is_some() {
        return previous;
    }
    let stored = target.history.release(&target.release_name(retreat.to));
    let own = target.destinations(active).first().copied();
    let own = own.filter(|_| version(active).is_digest() && !retreat.is_by_person);
    // If the members ran different digests when Belay first pinned them, each returns to its own digest.
    let is_only_theirs = stored.and_then(last_activation).is_none()
        && retreat.member.release(retreat.to).is_some_and(is_first_pin);
    if own.is_some() && is_only_theirs {
        return own;
    }
    if let Ok(same) = target.resolve(active, Some(&target.release_name(retreat.to)), true)
        && matches!(target.evidence(same), Evidence::Proven | Evidence::Unjudged)
        && !target.is_blocked(same)
    {
        return Some(same);
    }
    stored.and(own)
}
