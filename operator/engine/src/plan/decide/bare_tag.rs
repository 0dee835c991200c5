//! Handles a workload whose image is the bare tag (its fixed tag without a digest), although the target
//! or its group has a Release that it should run.
//!
//! This happens when the workload is new or recreated, or when a tool has applied its chart again. Its
//! pods then run whichever image their node has for the tag, which bypasses every gate. So Belay writes
//! the right digest without waiting for those pods to roll out.

use std::{
    cmp::Reverse,
    ops::ControlFlow::{Break, Continue},
};

use belay_api::{Release, annotations::OnFailure, target::Note};

use super::{Decision, Known, Rule, advance, pin, select};
use crate::{
    history::{
        activations, condition, is_first_pin, is_healthy, is_known_to_fail, is_same,
        last_activation, tag,
    },
    plan::{
        findings::{Findings, Progress},
        group,
        source::{fixed_tag, registry},
        target::{Member, Target},
    },
    selection::Versions,
};

pub(super) fn respond<'a>(target: &Target<'a>, findings: &mut Findings) -> Rule<'a> {
    // If Belay itself owns the bare tag, a forced Rollback wrote it on purpose.
    if !target.is_unpinned()
        || target.owns_images()
        || target.gitops().is_some()
        || target.workload.rollout.paused
        || target.history.has_pending()
        || fixed_tag::unrelated_images(target).is_some()
    {
        return Continue(());
    }
    if let Some(until) = target.restore_ends() {
        findings.wake(until);
        return Continue(());
    }
    let releases = candidates(target);
    if releases.is_empty() || (!target.has_history() && may_keep_its_pods(target, findings)) {
        return Continue(());
    }
    for release in releases {
        let Some(copy) = group::Copy::of(target, release) else { continue };
        // Ask the registry first: the bare tag is better than a digest that can no longer be pulled.
        if registry::lookup(target, copy.image(), None, findings).is_none() {
            return Break(Decision::Undecided);
        }
        if target.is_gone(copy.image()) && target.replacement(tag(release), copy.image()).is_none()
        {
            continue;
        }
        let own = copy.store(target, findings).map_break(Decision::Write)?;
        findings.want_release(own);
        findings.progress(Progress::Restoring, format!("to {}", tag(own)));
        let is_repair =
            target.has_run_here(own) && target.last_active().is_some_and(|last| is_same(last, own));
        return Break(Decision::Apply(if is_repair { Known::Repair } else { Known::Restore }, own));
    }
    Continue(())
}

/// The Releases that the workload should run, best first. Some may be another member's.
fn candidates<'a>(target: &Target<'a>) -> Vec<&'a Release> {
    let ran = target.releases().filter(|one| last_activation(one).is_some() && !target.floats(one));
    let own = ran.max_by(|one, other| target.by_age(one, other));
    let peers = target.peers.iter().filter(|peer| peer.follows(&target.config.repo));
    let theirs = peers.filter_map(Member::active_or_replaced);
    let all: Vec<_> = own.into_iter().chain(theirs.filter(|one| may_follow(target, one))).collect();
    let mut best = all.clone();
    best.sort_by_key(|release| {
        let was_replaced = own.is_some_and(|own| is_same(own, release) && target.has_run_here(own));
        let members = all.iter().filter(|other| tag(other) == tag(release)).count();
        Reverse((was_replaced, target.group.begun.get(tag(release)), members))
    });
    // Fall back to the previous Release only with `on-failure: rollback`. A user who chose `stop` may
    // know that the previous version can no longer run.
    let way_back = own.filter(|_| target.config.on_failure == OnFailure::Rollback);
    best.extend(way_back.and_then(|own| target.destinations(own).first().copied()));
    // Once a temporary block has expired, the Release gets another try.
    let is_failed = |release: &Release| {
        is_known_to_fail(release)
            && target.block(release).is_none_or(|block| block.counts_at(target.now))
    };
    best.retain(|release| {
        let own = target.history.release(&target.release_name(tag(release)));
        !target.floats(release)
            && !is_failed(release)
            && !target.is_blocked_in_group(release)
            && !own.is_some_and(is_failed)
    });
    best
}

/// Whether this workload may take another member's Release. That matters only for a first pin: members
/// that Belay discovers at the same time each pin the digest that their own pods run, and only a
/// workload that arrives later takes another member's pin.
fn may_follow(target: &Target<'_>, theirs: &Release) -> bool {
    let Some(pin) = activations(theirs).first().filter(|_| is_first_pin(theirs)) else {
        return true;
    };
    let first_seen = target.was.note(Note::NotPinned).map_or(target.now, |note| note.since);
    let healthy = condition(theirs, "Healthy").filter(|_| is_healthy(theirs));
    target.workload.created > pin.start_time.0
        || healthy.is_some_and(|healthy| healthy.last_transition_time.0 < first_seen)
}

/// Whether a new workload's pods already run the digest that the tag points to, and no gate holds that digest
/// back. Moving to the active Release would then be a downgrade that the next update undoes seconds later.
fn may_keep_its_pods(target: &Target<'_>, findings: &mut Findings) -> bool {
    if target.observed.source.value().is_none() {
        // Wait for the first poll of the source, unless the status already says that polling fails.
        return target.was.note(Note::SourceUnread).is_none();
    }
    let unreported = &mut Findings::default();
    let selection = select::candidates(target, unreported).unwrap_or_default();
    let Some((chosen, (_, pin))) =
        selection.chosen().zip(target.versions().and_then(Versions::pinned))
    else {
        return false;
    };
    let is_migrated = !group::migrates(target) || group::migrated(target, &chosen.tag).is_some();
    // Nothing shows yet that a member which runs another version can follow.
    let is_first = target.peers.iter().any(|peer| peer.active.is_some() && !peer.runs(&chosen.tag));
    let is_free = target.version(&chosen.tag).is_some()
        && !is_first
        && is_migrated
        && target.config.unread_gates.is_empty()
        && advance::gate_of(target, chosen, unreported).is_none();
    if !is_free || !target.has_pods() {
        return false;
    }
    findings.watch_pods();
    let pods = target.observed.pods.value().map(Vec::as_slice).unwrap_or_default();
    pin::digests_in(target, pods).all(|digest| digest == Some(&pin.digest))
}
