//! Handles a workload whose image is the bare tag (its mutable tag without a digest), although the
//! target or its group has a Release that it should run.
//!
//! This happens when the workload is new or recreated, or when a tool has applied its chart again.
//! Its pods then run whichever image their node has for the tag, which bypasses every gate. So
//! Belay writes the right digest without waiting for those pods to roll out.

use std::{
    cmp::Reverse,
    ops::ControlFlow::{Break, Continue},
};

use belay_api::{Release, annotations::OnFailure, target::Note};

use super::{
    advance,
    decision::{Decision, Reapply, Rule},
    pin, select,
};
use crate::{
    history::{
        activations, healthy_since, is_first_pin, is_known_to_fail, is_same, last_activation, tag,
    },
    plan::{
        findings::{Findings, Progress},
        group,
        source::{mutable_tag, registry},
        target_view::{Member, Target},
    },
};

/// Replaces the bare tag with the best Release whose image can still be pulled.
pub(super) fn respond<'a>(target: &Target<'a>, findings: &mut Findings) -> Rule<'a> {
    // If Belay itself owns the bare tag, a forced Rollback wrote it on purpose. A GitOps controller
    // would put the bare tag back, and a pending Rollback chooses the image itself. If the followed
    // containers run unrelated images, no single digest is right for all of them.
    if !target.runs_bare_tag()
        || target.owns_images()
        || target.gitops_owner().is_some()
        || target.workload.rollout.paused
        || target.history.has_pending_rollback()
        || mutable_tag::describe_unrelated_images(target).is_some()
    {
        return Continue(());
    }
    if let Some(until) = target.backup_restore_ends() {
        // The Release that the workload should run may not have been restored from the backup yet.
        findings.wake(until);
        return Continue(());
    }

    let releases = candidates(target);
    if releases.is_empty() || (!target.has_history() && may_keep_its_pods(target, findings)) {
        return Continue(());
    }

    for release in releases {
        // `release` may be another member's, so work out the Release that this target would have.
        let Some(copy) = group::ReleaseCopy::from_peer_release(target, release) else { continue };
        // Ask the registry first: the bare tag is better than a digest that can no longer be
        // pulled.
        if registry::look_up(target, copy.image(), findings).is_none() {
            return Break(Decision::AwaitLookup);
        }
        // A deleted digest can still be used if the tag now points to a rebuild of the same image.
        if target.is_gone(copy.image())
            && target.rebuilt_image(tag(release), copy.image()).is_none()
        {
            continue;
        }

        let own = copy.store(target, findings).map_break(Decision::Write)?;
        findings.set_wanted_release(own);
        findings.show_progress(Progress::Restoring, format!("to {}", tag(own)));
        // It is a repair if this workload has just lost that very Release.
        let was_replaced = target.has_run_here(own) && target.is_last_active(own);
        let reason = if was_replaced { Reapply::Repair } else { Reapply::Restore };
        return Break(Decision::Apply(reason, own));
    }
    Continue(())
}

/// The Releases that the workload should run, best first. Some may be another member's.
fn candidates<'a>(target: &Target<'a>) -> Vec<&'a Release> {
    let last_own = target
        .releases()
        .filter(|release| last_activation(release).is_some() && !target.has_bare_tag(release))
        .max_by(|left, right| target.by_age(left, right));
    let of_peers = target
        .peers
        .iter()
        .filter(|peer| peer.follows(&target.settings.repo))
        .filter_map(Member::active_or_replaced)
        .filter(|release| may_follow(target, release));
    let running: Vec<_> = last_own.into_iter().chain(of_peers).collect();

    // The Release that this workload has just lost comes first, then the group's latest update, and
    // then the version that most members run.
    let mut best = running.clone();
    best.sort_by_key(|release| {
        let was_replaced = last_own
            .is_some_and(|last_own| is_same(last_own, release) && target.has_run_here(last_own));
        let members = running.iter().filter(|other| tag(other) == tag(release)).count();
        Reverse((was_replaced, target.group.update_starts.get(tag(release)), members))
    });

    // Fall back to the previous Release only with `on-failure: rollback`. A user who chose `stop`
    // may know that the previous version can no longer run.
    if target.settings.on_failure == OnFailure::Rollback
        && let Some(last_own) = last_own
    {
        best.extend(target.first_destination(last_own));
    }

    // The last check is for another member's Release, whose version may have failed on this target.
    best.retain(|release| {
        !target.has_bare_tag(release)
            && !counts_as_failed(target, release)
            && !target.is_blocked_in_group(release)
            && !target.release_of(tag(release)).is_some_and(|own| counts_as_failed(target, own))
    });
    best
}

/// Whether a Release has failed. Once its temporary block has expired, it gets another try.
fn counts_as_failed(target: &Target<'_>, release: &Release) -> bool {
    is_known_to_fail(release)
        && target.block(release).is_none_or(|block| block.is_in_effect_at(target.now))
}

/// Whether this workload may take another member's Release. That matters only for a first pin:
/// members that Belay discovers at the same time each pin the digest that their own pods run, and
/// only a workload that arrives later takes another member's pin.
fn may_follow(target: &Target<'_>, peer_release: &Release) -> bool {
    if !is_first_pin(peer_release) {
        return true;
    }
    let Some(pin) = activations(peer_release).first() else { return true };

    // The workload has arrived later if it was created after the pin, or if the pin was healthy
    // before Belay first saw the bare tag here. The note `NotPinned` dates from that moment.
    let first_seen = target.noted_since(Note::NotPinned);
    target.workload.created > pin.start_time.0
        || healthy_since(peer_release).is_some_and(|healthy| healthy < first_seen)
}

/// Whether a new workload's pods already run the digest that the tag points to, and no gate holds
/// that digest back. Moving to the active Release would then be a downgrade that the next update
/// undoes seconds later. The answer is also yes while the source's first answer is pending.
fn may_keep_its_pods(target: &Target<'_>, findings: &mut Findings) -> bool {
    if target.observed.source.value().is_none() && !target.settings.is_manual {
        // Wait for the first poll of the source, unless the status already says that polling fails.
        return target.stored_conditions.note(Note::SourceUnread).is_none();
    }

    // This only predicts what selection would do, so its messages and lookups are thrown away.
    let unreported = &mut Findings::default();
    let selection = select::run_selection(target, unreported).unwrap_or_default();
    let Some(chosen) = selection.chosen() else { return false };
    let Some((_, pin)) = target.mutable_tag_version() else { return false };

    let is_migrated = group::is_schema_ready(target, &chosen.tag);
    // Nothing shows yet that a member which runs another version can follow.
    let is_ahead_of_group =
        target.peers.iter().any(|peer| peer.active.is_some() && !peer.runs(&chosen.tag));
    let may_start = target.listed_version(&chosen.tag).is_some()
        && !is_ahead_of_group
        && is_migrated
        && target.settings.gate_problems.is_empty()
        && advance::check_gates(target, chosen, unreported).is_none();
    if !may_start || !target.has_pods() {
        return false;
    }

    findings.watch_pods();
    pin::digests_in(target, target.last_seen_pods()).all(|digest| digest == Some(&pin.digest))
}
