//! Creates a Release for a version that Belay did not deploy.
//!
//! A rollback can go only to a Release. So Belay records the version that it finds on a new or
//! recreated workload, and any version that somebody sets later.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    Release,
    annotations::AnnotationKey,
    conditions::APPROVAL_REQUESTED,
    release::{self, ContainerImage},
};
use jiff::Timestamp;

use super::{
    decision::{Decision, Rule, decide_to_write},
    pin::{self, NoPin},
    select,
};
use crate::{
    annotations::ContainerName,
    history::{images, is_named_after_image, last_activation, tag},
    image::ImageRef,
    judge::{RolloutState, judge},
    plan::{
        Step,
        common::objects::{annotate_release, update_release},
        deploy::{self, UnusualTag},
        findings::{Findings, Progress, Stall},
        new_release::{Origin, create_release},
        target_view::{RankedTag, Target},
    },
    stored::chosen::Chosen,
    support::time,
    version::TagKind,
};

/// The suffix of a version whose containers run different versions. It is added if the first
/// container's version already has a Release that ran, which then remains a way back.
const MIXED_SUFFIX: &str = "+mixed";

/// Whether the later rules may change the workload's image.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ImageChanges {
    MayStart,
    /// Belay still has to record what the workload runs.
    MustWait,
}

/// Waits for the workload's own rollout, then records what runs as the first Release.
///
/// `is_outdated` says that the rule in `restore` will replace the workload's version with the one
/// that its target or group ran before. Belay does not wait for the rollout of an outdated version,
/// which may never start on a migrated database.
pub(super) fn record<'a>(
    target: &Target<'a>,
    is_outdated: bool,
    findings: &mut Findings,
) -> Rule<'a, ImageChanges> {
    if target.active.is_some() || target.has_history() {
        return Continue(ImageChanges::MayStart);
    }

    // If Belay created the Release now, the restore from backup would find the name taken and skip
    // the original. That danger is over once the Release that the annotation names exists.
    if target.annotated_release().is_none()
        && let Some(until) = target.backup_restore_ends()
    {
        let message = format!("it comes from a backup; Belay waits for its Releases until {until}");
        findings.show_progress(Progress::FirstSight, message);
        findings.wake(until);
        return Continue(ImageChanges::MustWait);
    }

    let limits = target.rollout_limits(target.workload.created);
    let state =
        judge(&target.rollout_facts(), &limits, &release::Progress::default(), target.now).state;
    let is_complete = matches!(
        state,
        RolloutState::Baking { .. } | RolloutState::Healthy | RolloutState::ScaledToZero
    );
    if !is_complete && !is_outdated {
        return Continue(await_first_rollout(target, findings));
    }

    let mut remark = None;
    if target.runs_bare_tag() && !is_outdated && target.versions().is_some() {
        match pin::pin_running_digest(target, findings)? {
            NoPin::NotYet => return Continue(ImageChanges::MustWait),
            // Record the tag without a digest instead, and say why.
            NoPin::DigestUnknowable(why) => remark = Some(why),
        }
    }

    if state != RolloutState::ScaledToZero {
        findings.watch_pods();
    }
    // Without the published versions, the Release would be named after the image tag. That is still
    // better than no way back from a version that a person deploys meanwhile.
    let must_go_on = !target.runs_bare_tag() && select::serves_request_without_source(target);
    if target.versions().is_some() || must_go_on {
        let version = name_as_in_group(target, target.live_version().tag);
        decide_to_write(store_live_release(target, &version, remark, findings))?;
    }
    Continue(ImageChanges::MayStart)
}

/// Reports the wait for the workload's own rollout, and returns whether an update may start all the
/// same.
fn await_first_rollout(target: &Target<'_>, findings: &mut Findings) -> ImageChanges {
    if target.workload.rollout.paused {
        let message = "its own rollout is paused (spec.paused)";
        findings.show_progress(Progress::FirstRolloutPaused, message);
        return ImageChanges::MustWait;
    }

    let deadline_from = |start| {
        let deadline = time::after(start, target.settings.deadline);
        time::after_signed(deadline, target.workload.rollout.planned_waits())
    };
    let first_deadline = deadline_from(first_seen(target));
    // A Helm upgrade may have corrected the cause, so its pods get the whole deadline too.
    let deadline =
        first_deadline.max(target.workload.helm_wrote.map_or(first_deadline, deadline_from));
    if target.now >= deadline {
        let message = "its rollout makes no progress; a newer release may start";
        // The condition stays, because the deadline counts from its transition time.
        findings.show_progress(Progress::FirstSight, message);
        findings.stall(Stall::FirstRolloutStuck, message);
        return ImageChanges::MayStart;
    }

    if target.workload.rollout.desired_replicas != 0 {
        findings.watch_pods();
    }
    let message = "the workload is new to Belay, which waits for its rollout to finish";
    findings.show_progress(Progress::FirstSight, message);
    findings.wake(deadline);
    // A newer version may be the fix for pods that crash, cannot pull or have missed a deadline, so
    // it need not wait.
    let is_late = findings.is_due_or_wake(first_deadline, target.now);
    let is_failing = is_late || target.failing_pod().is_some();
    if is_failing { ImageChanges::MayStart } else { ImageChanges::MustWait }
}

/// When Belay began to wait for the workload's own rollout.
fn first_seen(target: &Target<'_>) -> Timestamp {
    let stored_workload = target.stored_status.and_then(|stored| stored.workload.as_ref());
    let is_this_workload = stored_workload.is_some_and(|stored| stored.uid == target.workload.uid);
    // The stored time counts only for this workload, so that a recreated one gets the whole
    // deadline.
    match target.stored_conditions.progress {
        Some(progress) if is_this_workload => progress.since,
        _ => target.now,
    }
}

/// Creates the Release of what runs, and on a later call stores the live images in its status. The
/// next reconcile recognises it as the active Release by those images. `remark` is a sentence for
/// people, which a new Release stores.
fn store_live_release(
    target: &Target<'_>,
    tag: &str,
    remark: Option<String>,
    findings: &mut Findings,
) -> Option<Step> {
    let live = target.live_image();
    if live.is_empty() {
        return None;
    }

    let is_published = target.listed_version(tag).is_some();
    let Some(release) = target.release_of(tag) else {
        let repository = live.parse::<ImageRef>().map(|image| image.repository().to_string());
        let origin = if is_published {
            Origin::Source
        } else {
            Origin::Image(repository.as_deref().unwrap_or(live))
        };
        return Some(create_release(target, tag, origin, remark, findings));
    };

    let live_images: Vec<_> =
        target.settings.containers.iter().map(|container| live_image(target, container)).collect();
    if images(release) == live_images {
        return None;
    }
    update_release(release, |status| {
        status.images = live_images;
        // The version runs already, so there is nothing left to approve.
        status.conditions.retain(|condition| condition.type_ != APPROVAL_REQUESTED);
        if is_published {
            status.repository_id = target.repository_id();
        }
    })
}

/// A container's live image, as a Release records it.
fn live_image(target: &Target<'_>, container: &ContainerName) -> ContainerImage {
    let live = target.live_image_of(container);
    let digest = if target.settings.repo.mutable_tag().is_some() {
        live.parse::<ImageRef>().ok().and_then(|image| image.digest().map(str::to_owned))
    } else {
        None
    };
    ContainerImage {
        container: container.to_string(),
        asked: live.to_owned(),
        stored: Some(live.to_owned()),
        digest,
    }
}

/// Records an unusual tag that a person has accepted. Only its record says whether it lies above or
/// below the version that it has replaced, so this comes before any other response.
pub(super) fn record_accepted<'a>(
    target: &Target<'a>,
    replaced: &'a Release,
    findings: &mut Findings,
) -> Rule<'a> {
    let Some(unusual) = UnusualTag::find(target, replaced) else {
        return decide_to_write(deploy::keep_accepted(target, replaced));
    };
    let version = unusual.version();
    if !is_name_available(target, version) {
        return Continue(());
    }

    if let Some(release) = target.release_of(version)
        && Chosen::from_release(release, &target.operator.prefix).is_none()
    {
        let Some(chosen) = unusual.record(findings) else { return Break(Decision::AwaitLookup) };
        let step = annotate_release(release, AnnotationKey::Chosen, chosen.to_annotation());
        return Break(Decision::Write(step));
    }
    let remark = None;
    decide_to_write(store_live_release(target, version, remark, findings))
}

/// A Release of another target may have taken the name.
fn is_name_available(target: &Target<'_>, version: &str) -> bool {
    target.release_of(version).is_some() || !target.is_name_taken(&target.release_name(version))
}

/// Records a version that somebody has put in place of a Release, so that it is judged and becomes
/// a way back. An image without a version, such as one for debugging, is no way back. A commit is
/// one if the target runs commits.
pub(super) fn record_foreign(
    target: &Target<'_>,
    replaced: &Release,
    findings: &mut Findings,
) -> Option<Step> {
    if target.active.is_some() || target.versions().is_none() || target.runs_bare_tag() {
        return None;
    }
    let version = name_as_in_group(target, foreign_version(target, replaced)?);

    // Until the source lists a GitHub release, its name is unknown, because it may differ from the
    // image's tag. A member that is behind would take the version under that other name.
    let is_named = target.settings.repo.is_registry()
        || target.settings.is_manual
        || target.listed_version(&version).is_some()
        || target.peers.iter().all(|peer| peer.version() == Some(&version));
    if target.settings.group.is_some() && (!is_named || version.ends_with(MIXED_SUFFIX)) {
        return None;
    }

    // An accepted image may be the running version in another repository.
    let has_same_repositories = target.settings.containers.iter().all(|container| {
        let before = target.image_in(replaced, container);
        before.is_none_or(|before| target.is_of_repository(container, &before.asked))
    });
    let has_wanted_repositories =
        || has_same_repositories || target.why_image_is_wanted().is_some();

    if !is_name_available(target, &version) || !has_wanted_repositories() {
        return None;
    }

    let remark = None;
    store_live_release(target, &version, remark, findings)
}

/// Members compare their versions by name. So if another member has recorded the live version
/// before GitHub listed it, the name of that Release counts.
fn name_as_in_group(target: &Target<'_>, version: String) -> String {
    let Some(image_tag) = target.image_tag(&target.tag_form(), &version) else { return version };
    let mut recorded = target.peers.iter().filter_map(|peer| peer.active);
    let is_recorded = recorded.any(|other| is_named_after_image(other) && tag(other) == image_tag);
    if is_recorded && !version.ends_with(MIXED_SUFFIX) { image_tag } else { version }
}

/// The version under which the live images are recorded, which is that of the first container.
/// Returns `None` if they are not to be recorded, for example because an image has no version.
fn foreign_version(target: &Target<'_>, replaced: &Release) -> Option<String> {
    let version = target.live_version().tag;
    let mut is_mixed = false;
    for container in &target.settings.containers {
        let RankedTag { tag: container_version, rank } =
            target.version_of_image(target.live_image_of(container));
        let is_release = match rank.kind {
            TagKind::Version | TagKind::Digest(_) | TagKind::Choice { .. } => true,
            TagKind::Commit => target.settings.is_manual || target.has_no_order(replaced),
            TagKind::Name => false,
        };
        if !is_release && rank.published.is_none() {
            return None;
        }
        is_mixed |= container_version != version;
    }

    if !is_mixed {
        let was_mixed = images(replaced)
            .iter()
            .any(|image| target.version_of_image(&image.asked).tag != version);
        let is_new =
            version != tag(replaced) || was_mixed || target.why_image_is_wanted().is_some();
        return is_new.then_some(version);
    }

    // Until a person resumes the target, they may be about to change the next container. The
    // command `resume` sets the annotation `adopt`, so an adopted manager shows that they are done.
    if target.adopted_managers().is_empty() || target.settings.repo.mutable_tag().is_some() {
        return None;
    }
    let release = target.release_of(&version);
    let has_run = release.and_then(last_activation).is_some();
    Some(if has_run { format!("{version}{MIXED_SUFFIX}") } else { version })
}
