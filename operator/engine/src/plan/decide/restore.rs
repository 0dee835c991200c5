//! Gives a new workload the version that its target or its group ran.
//!
//! A workload that is deleted and installed again starts with the chart's image, which may be
//! months old. Belay restores the version that ran before. No gate applies, because that version
//! has passed them all.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    Release,
    annotations::ImageCheck,
    release::{Activation, Verdict},
};

use super::decision::{Decision, Reapply, Rule};
use crate::{
    annotations::Hold,
    history::{
        Evidence, activations, is_first_pin, is_known_to_fail, is_same, last_activation, tag,
        verdict,
    },
    observed::ImageAnswer,
    plan::{
        findings::{Findings, Progress},
        group, rollback,
        source::registry,
        target_view::{Member, Target},
    },
};

/// The Release that a new workload should run in place of its own image. It may be another
/// member's.
pub(super) fn version_to_restore<'a>(target: &Target<'a>) -> Option<&'a Release> {
    let own = release_of_deleted_workload(target);
    // Another member's version counts only if it is higher than the one that this workload would
    // run without the group.
    let floor = match own {
        Some(own) => target.rank(own),
        None => target.live_version().rank,
    };
    // Commits have no order, so the one that the group runs is the right one.
    let is_other_commit = |release: &Release| {
        floor.has_no_order()
            && target.has_no_order(release)
            && target.settings.repo.mutable_tag().is_none()
            && target.choice_of(tag(release)).is_some()
            && tag(release) != target.live_version().tag
    };

    target
        .peers
        .iter()
        .filter_map(|peer| release_of_member(target, peer))
        .filter(|release| floor.is_below(&target.rank(release)) || is_other_commit(release))
        .max_by(|left, right| target.rank(left).total_cmp(&target.rank(right)))
        .or(own)
}

/// The last good version of the deleted workload, if the new one has an outdated image.
fn release_of_deleted_workload<'a>(target: &Target<'a>) -> Option<&'a Release> {
    // The lineage has the Releases that led to the running one, oldest first. It lacks those that
    // a rollback has left.
    let lineage = target.lineage();
    let newest = lineage
        .iter()
        .copied()
        .rfind(|release| run_on_deleted_workload(target, release).is_some())?;
    let release = lineage.into_iter().rfind(|release| {
        was_good(target, release, is_same(release, newest))
            && is_wanted(target, release)
            && is_of_this_application(target, release)
    })?;

    // If the new image is blocked but ran until the workload was deleted, somebody had allowed it,
    // or it was left in place. A workload with Belay's annotation `release` counts as such a case:
    // a chart does not render that annotation, so the image is not merely the chart's.
    let last_start = |release| Some(run_on_deleted_workload(target, release)?.start_time.0);
    let ran_until_deletion = target.release_annotation().is_some()
        || target.active.and_then(last_start) >= last_start(release);
    let is_outdated = target.live_version().rank.is_below(&target.rank(release))
        || target.active.is_some_and(|active| target.is_earlier_commit(active, release))
        || (target.was_blocked_at_start() && !ran_until_deletion);
    (is_outdated && !target.history.is_active(release)).then_some(release)
}

/// Whether a Release's images are from the repositories that are followed now, or from mirrors of
/// them. Otherwise the deleted workload was another application, which only had the same name.
fn is_of_this_application(target: &Target<'_>, release: &Release) -> bool {
    let images = target.images_to_apply(release);
    !images.is_empty()
        && images.iter().all(|image| target.is_of_repository(&image.container, &image.image))
}

/// A Release's last run on a workload that this target had earlier, and that has been deleted.
fn run_on_deleted_workload<'r>(
    target: &Target<'_>,
    release: &'r Release,
) -> Option<&'r Activation> {
    activations(release).iter().rfind(|run| !target.is_of_this_workload(run))
}

/// Whether a Release ran well on an earlier workload. `is_newest` says that it was the last to run
/// there.
fn was_good(target: &Target<'_>, release: &Release, is_newest: bool) -> bool {
    let Some(last) = run_on_deleted_workload(target, release) else { return false };
    let was_healthy = activations(release).iter().any(|run| verdict(run) == Some(Verdict::Healthy));
    // `fail_fast` only chooses between `Excused` and `Faulty`, which are treated alike here.
    let fail_fast = false;
    match Evidence::from_release(release, fail_fast) {
        Evidence::Proven if was_healthy => true,
        // The workload was deleted during the bake, or had no replicas.
        Evidence::Proven | Evidence::Unjudged => {
            is_newest && target.history.is_begun_by_belay(release, last)
        }
        Evidence::Excused | Evidence::Faulty => false,
    }
}

/// A version to which Belay had taken a member before this workload was created.
fn release_of_member<'a>(target: &Target<'a>, peer: &Member<'a>) -> Option<&'a Release> {
    let release = peer.active?;
    let version = tag(release);
    // A workload that was there before the member's update must pass the gates like any other.
    let was_updated_before_creation = activations(release).iter().any(|run| {
        target.history.is_begun_by_belay(release, run) && run.start_time.0 < target.workload.created
    });

    // A restore passes no gate, so the other member must have finished its update to the version,
    // and it must have failed on neither of the two. A first pin is not an update, and does not
    // count.
    let is_good = was_updated_before_creation
        && !is_first_pin(release)
        && target.group.mismatch.is_none()
        && peer.follows(&target.settings.repo)
        && peer.has_finished_rollout_of(version)
        && !peer.is_rolling_back()
        && !is_known_to_fail(release)
        && !target.release_of(version).is_some_and(is_known_to_fail)
        && is_wanted(target, release)
        && group::is_schema_ready(target, version);
    is_good.then_some(release)
}

/// Whether no member has blocked, rejected or rolled back from this version.
fn is_wanted(target: &Target<'_>, release: &Release) -> bool {
    !target.is_blocked_in_group(release)
        && !target.is_rejected(tag(release))
        && !rollback::has_group_left(target, release)
}

/// Applies `to_restore`, once the target has its own Release of that version.
pub(super) fn respond<'a>(
    target: &Target<'a>,
    to_restore: &'a Release,
    findings: &mut Findings,
) -> Rule<'a> {
    if let Some(until) = target.backup_restore_ends() {
        // A Release whose block covers this one may not have been restored from the backup yet.
        findings.wake(until);
        return Continue(());
    }
    // A hold that names the workload's own version says that somebody wants this version, so the
    // image is not just left over in the chart.
    let is_held_at_its_image =
        matches!(target.settings.hold, Some(Hold::Tag(_))) && !target.is_held_at_other_version();
    // Without an active Release, the rule in `baseline` has yet to record the workload's own
    // version, and that comes first.
    if target.active.is_none() || target.workload.rollout.paused || is_held_at_its_image {
        return Continue(());
    }

    let Some(copy) = group::ReleaseCopy::from_peer_release(target, to_restore) else {
        return Continue(());
    };

    // A member may have images of its own, which Belay has not checked if the version never ran
    // here. If one is missing, Belay restores nothing, and the gates of an update say why.
    let has_run_on_target = target.release_of(tag(to_restore)).and_then(last_activation).is_some();
    if !has_run_on_target && target.settings.image_check == ImageCheck::Required {
        for image in copy.images() {
            let Some(answer) = registry::look_up(target, image, findings) else {
                return Break(Decision::AwaitLookup);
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
    findings.show_progress(Progress::Restoring, format!("to {}", tag(release)));
    findings.set_wanted_release(release);
    Break(Decision::Apply(Reapply::Restore, release))
}
