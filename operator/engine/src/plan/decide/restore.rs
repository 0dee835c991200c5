//! Gives a new workload the version that its target or its group ran. No gate applies, because that
//! version has passed them all.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{Release, annotations::ImageCheck, gates::Verdict};

use super::{Decision, Known, Rule};
use crate::{
    annotations::Hold,
    history::{
        Evidence, activations, is_applied, is_first_pin, is_known_to_fail, is_same,
        last_activation, tag, verdict,
    },
    observed::ImageAnswer,
    plan::{
        findings::{Findings, Progress},
        group,
        source::registry,
        target::{Member, Target},
    },
};

/// The Release that a new workload should run in place of its own image. It may be another
/// member's.
pub(super) fn standing<'a>(target: &Target<'a>) -> Option<&'a Release> {
    let own = of_predecessor(target);
    let floor = own.map_or_else(|| target.live_version().1, |own| target.rank(own));
    let theirs = target.peers.iter().filter_map(|peer| of_member(target, peer));
    theirs
        .filter(|theirs| floor.is_below(&target.rank(theirs)))
        .max_by(|first, second| target.rank(first).order(&target.rank(second)))
        .or(own)
}

fn of_predecessor<'a>(target: &Target<'a>) -> Option<&'a Release> {
    let last_run = |release: &'a Release| {
        activations(release).iter().rfind(|run| !target.is_of_this_workload(run))
    };
    let line = target.line();
    let newest = line.iter().copied().rfind(|release| last_run(release).is_some())?;
    let is_healthy = |run| verdict(run) == Some(Verdict::Healthy);
    let stood = |release: &&'a Release| {
        let Some(last) = last_run(release) else { return false };
        let is_good = match Evidence::of(release, false) {
            Evidence::Proven if activations(release).iter().any(is_healthy) => true,
            // The workload went during the bake, or had no replicas.
            Evidence::Proven | Evidence::Unjudged => {
                is_applied(release, last) && is_same(release, newest)
            }
            Evidence::Excused | Evidence::Faulty => false,
        };
        is_good && is_wanted(target, release)
    };
    let last_start = |release| Some(last_run(release)?.start_time.0);
    let release = line.into_iter().rfind(stood)?;
    // A blocked version that ran until now was allowed to, or was left in place.
    let ran_last =
        target.annotated().is_some() || target.active.and_then(last_start) >= last_start(release);
    let is_outdated = target.live_version().1.is_below(&target.rank(release))
        || (target.was_refused() && !ran_last);
    (is_outdated && !target.history.is_active(release)).then_some(release)
}

/// A version to which Belay had taken a member before this workload was created.
fn of_member<'a>(target: &Target<'a>, peer: &Member<'a>) -> Option<&'a Release> {
    let release = peer.active?;
    let version = tag(release);
    let came_first = activations(release)
        .iter()
        .any(|run| is_applied(release, run) && run.start_time.0 < target.workload.created);
    let own = || target.history.release(&target.release_name(version));
    let stands = came_first
        && !is_first_pin(release)
        && target.group.mismatch.is_none()
        && peer.follows(&target.config.repo)
        && peer.is_done(version)
        && !peer.is_rolling_back()
        && !is_known_to_fail(release)
        && !own().is_some_and(is_known_to_fail)
        && is_wanted(target, release)
        && !target.is_blocked_in_group(release)
        && (!group::migrates(target) || group::migrated(target, version).is_some());
    stands.then_some(release)
}

fn is_wanted(target: &Target<'_>, release: &Release) -> bool {
    !target.is_blocked(release)
        && !target.is_rejected(tag(release))
        && !group::has_left(target, release)
}

pub(super) fn respond<'a>(
    target: &Target<'a>,
    standing: &'a Release,
    findings: &mut Findings,
) -> Rule<'a> {
    if let Some(until) = target.restore_ends() {
        // A Release whose block covers this one may not have been restored from the backup yet.
        findings.wake(until);
        return Continue(());
    }
    let is_held_at_its_image =
        matches!(target.config.hold, Some(Hold::Tag(_))) && !target.is_held_elsewhere();
    if target.active.is_none() || target.workload.rollout.paused || is_held_at_its_image {
        return Continue(());
    }
    let Some(copy) = group::Copy::of(target, standing) else { return Continue(()) };
    let own = target.history.release(&target.release_name(tag(standing)));
    // A member may have images of its own. If one is missing, the gates of an update say so.
    if own.and_then(last_activation).is_none() && target.config.image_check == ImageCheck::Required
    {
        for image in copy.images() {
            let Some(answer) = registry::lookup(target, image, None, findings) else {
                return Break(Decision::Undecided);
            };
            let is_usable = matches!(
                answer.value(),
                Some(ImageAnswer::Present { missing_platforms, .. }) if missing_platforms.is_empty()
            );
            if !is_usable {
                return Continue(());
            }
        }
    }
    let release = copy.store(target, findings).map_break(Decision::Write)?;
    findings.progress(Progress::Restoring, format!("to {}", tag(release)));
    findings.want_release(release);
    Break(Decision::Apply(Known::Restore, release))
}
