//! A workload names its fixed tag without a digest, although it or its group has a Release to run.
//!
//! It is new, was created again, or a tool has applied its chart. Its pods then run whatever their node
//! has for the tag, past every gate, so Belay writes the digest that should run without waiting for them.

use std::{
    cmp::Reverse,
    ops::ControlFlow::{Break, Continue},
};

use belay_api::{Release, annotations::OnFailure, target::Note};

use super::{Decision, Rule, advance, pin, select};
use crate::{
    history::{
        activations, condition, is_first_pin, is_healthy, is_same, last_activation, must_roll_back,
        tag,
    },
    plan::{
        Reason,
        findings::{Findings, Progress},
        fixed_tag, group, rebuild, registry,
        target::Target,
    },
    selection::Versions,
};

pub(super) fn respond<'a>(target: &Target<'a>, findings: &mut Findings) -> Rule<'a> {
    // Only a forced Rollback makes Belay itself write the bare tag.
    if !target.is_unpinned()
        || target.owns_images()
        || target.gitops().is_some()
        || target.workload.rollout.paused
        || target.history.has_pending()
        || target.restore_ends().is_some()
        || fixed_tag::unrelated_images(target).is_some()
    {
        return Continue(());
    }
    let releases = candidates(target);
    if releases.is_empty() || (!target.has_history() && may_keep_its_pods(target, findings)) {
        return Continue(());
    }
    for release in releases {
        let Some(copy) = group::Copy::of(target, release) else { continue };
        // The bare tag can at least be pulled.
        if registry::lookup(target, copy.image(), None, findings).is_none() {
            return Break(Decision::Undecided);
        }
        if registry::is_gone(target, copy.image())
            && rebuild::replacement(target, tag(release), copy.image()).is_none()
        {
            continue;
        }
        let own = copy.store(target, findings).map_break(Decision::Write)?;
        findings.want_release(own);
        findings.progress(Progress::Restoring, format!("to {}", tag(own)));
        let is_repair =
            target.has_run_here(own) && target.last_active().is_some_and(|last| is_same(last, own));
        return Break(Decision::Apply(
            if is_repair { Reason::Repair } else { Reason::Restore },
            own,
        ));
    }
    Continue(())
}

/// The Releases that the workload should run, best first. Some may be another member's.
fn candidates<'a>(target: &Target<'a>) -> Vec<&'a Release> {
    let ran = target.releases().filter(|one| last_activation(one).is_some() && !target.floats(one));
    let own = ran.max_by(|one, other| target.by_age(one, other));
    let peers = target.peers.iter().filter(|peer| peer.follows(&target.config.repo));
    let theirs = peers.filter_map(|peer| peer.active_or_replaced());
    let all: Vec<_> = own.into_iter().chain(theirs.filter(|one| may_follow(target, one))).collect();
    let mut best = all.clone();
    best.sort_by_key(|release| {
        let was_replaced = own.is_some_and(|own| is_same(own, release) && target.has_run_here(own));
        let members = all.iter().filter(|other| tag(other) == tag(release)).count();
        Reverse((was_replaced, target.group.begun.get(tag(release)), members))
    });
    // With `stop`, the previous version may be unable to run.
    let way_back = own.filter(|_| target.config.on_failure == OnFailure::Rollback);
    best.extend(way_back.and_then(|own| target.destinations(own).first().copied()));
    best.retain(|release| {
        let own = target.history.release(&target.release_name(tag(release)));
        !target.floats(release)
            && !must_roll_back(release)
            && !target.is_blocked_in_group(release)
            && own.is_none_or(|own| !must_roll_back(own))
    });
    best
}

/// Members that Belay finds together each keep what their pods run. Only a workload that comes later
/// joins another one's first pin.
fn may_follow(target: &Target<'_>, theirs: &Release) -> bool {
    let Some(pin) = activations(theirs).first().filter(|_| is_first_pin(theirs)) else {
        return true;
    };
    let first_seen = target.was.note(Note::NotPinned).map_or(target.now, |note| note.since);
    let healthy = condition(theirs, "Healthy").filter(|_| is_healthy(theirs));
    target.workload.created > pin.start_time.0
        || healthy.is_some_and(|healthy| healthy.last_transition_time.0 < first_seen)
}

/// Whether a new workload's pods run the tag's digest, which no gate holds back. Going to the active Release
/// would then be a step back, for a few seconds.
fn may_keep_its_pods(target: &Target<'_>, findings: &mut Findings) -> bool {
    if target.observed.source.value().is_none() {
        // The first poll has not ended, unless its failure has been reported.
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
    let is_free = target.version(&chosen.tag).is_some()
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
