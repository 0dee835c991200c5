//! Decides whether an apply may be sent or forced, from the API server's last answer.
//!
//! A forced apply would silently win against a person or a GitOps controller. So Belay applies
//! without force first, and forces only after a conflict has named managers whose image it may
//! replace.

use belay_api::{Rollback, target::WaitReason};

use super::ImageChange;
use crate::{
    annotations::is_gitops,
    history::{attempts, name},
    observed::{ContainerState, RefusalCause, RefusedApply},
    plan::{
        IntendedImage, Intent, StageOutcome,
        common::{apply_obstacle::ApplyObstacle, denial},
        findings::{Findings, Progress, Stall, gitops_message},
        pause,
        target_view::Target,
    },
};

/// How to send an apply again that the API server has refused.
#[derive(PartialEq, Eq)]
pub(super) enum Retry {
    Unforced,
    Forced,
}

/// Whether an apply needs a dry run. It does only if something depends on it before it is made:
/// other members, a migration, a KEDA pause, or a refused Rollback that it would replace. Otherwise
/// the apply itself is the test, unless admission has stored the last one without its image.
pub(super) fn needs_dry_run(target: &Target<'_>) -> bool {
    let has_migration = target.settings.before.is_some();
    !target.peers.is_empty()
        || has_migration
        || pause::will_pause(target)
        || target.history.has_refused_rollback()
        || target.kept_by_admission().is_some()
}

/// Builds the apply for a change of images.
pub(super) fn build_intent(
    target: &Target<'_>,
    change: &ImageChange<'_>,
) -> Result<Intent, ApplyObstacle> {
    if let Some(manager) = target.gitops_owner() {
        return Err(ApplyObstacle::GitOps(manager.to_owned()));
    }

    // An image that was lent to Helm may return even if Helm has left another repository's.
    let lent = target.workload.applied.unreturned_image.as_ref();
    let mismatch = change.images.iter().find(|intended| {
        Some(&intended.image) != lent
            && !target.is_of_repository(&intended.container, &intended.image)
    });
    if let Some(other) = mismatch {
        let message = format!("{} is not of the target's repository", other.image);
        return Err(ApplyObstacle::OtherRepository(message));
    }

    let rollback = change.rollback.map(|attempt| attempt.rollback);
    let force = match last_refusal(target, name(change.release), rollback) {
        Some(refusal) => decide_retry(target, refusal, &change.force_against)? == Retry::Forced,
        None => false,
    };

    let workload = target.workload;
    let mut images = change.images.clone();
    images.extend(images_to_keep(target, &change.images));
    // Server-side apply would put the containers into the order of the request.
    images.sort_by_key(|image| {
        workload.containers.iter().position(|container| container.live.name == image.container)
    });
    Ok(Intent {
        precondition: workload.precondition(),
        generation: workload.rollout.generation,
        images,
        release: name(change.release).to_owned(),
        followed: target.settings.containers.clone(),
        is_active: target.history.is_active(change.release),
        force,
        reason: change.reason(),
        attempt: change.rollback.map(|attempt| attempt.number),
        rollback_uid: rollback.and_then(|rollback| rollback.metadata.uid.clone()),
    })
}

/// The live images of containers that Belay no longer follows, and that nobody else owns yet. An
/// apply without them would remove those images, so the API server would refuse it.
fn images_to_keep(target: &Target<'_>, intended: &[IntendedImage]) -> Vec<IntendedImage> {
    let mut kept = Vec::new();
    for ContainerState { live, owners } in &target.workload.containers {
        let is_intended = intended.iter().any(|image| image.container == live.name);
        let is_only_belays = matches!(&owners[..], [owner] if target.is_belay(owner));
        if is_only_belays && !is_intended {
            kept.push(IntendedImage { container: live.name.clone(), image: live.image.clone() });
        }
    }
    kept
}

/// The last refusal of this apply, unless the workload's spec has changed since. `rollback` is the
/// Rollback that asks for the apply, if one does.
fn last_refusal<'a>(
    target: &Target<'a>,
    release: &str,
    rollback: Option<&Rollback>,
) -> Option<&'a RefusedApply> {
    let generation = target.workload.rollout.generation;
    let uid = rollback.and_then(|rollback| rollback.metadata.uid.as_ref());
    let refusal = target.refused_apply(release, rollback.and_then(attempts))?;
    (refusal.generation == generation && refusal.rollback_uid.as_ref() == uid).then_some(refusal)
}

/// Like `last_refusal`, for an apply that no Rollback asks for.
pub(super) fn last_refusal_outside_rollback<'a>(
    target: &Target<'a>,
    release: &str,
) -> Option<&'a RefusedApply> {
    last_refusal(target, release, None)
}

/// How to send a refused apply again, or why not to send it now.
pub(super) fn decide_retry(
    target: &Target<'_>,
    refusal: &RefusedApply,
    force_against: &[&str],
) -> Result<Retry, ApplyObstacle> {
    // A Rollback sends no dry run, and it retries by counting a new attempt.
    let is_rollback = refusal.attempt.is_some();
    let retry = refusal.retry_time(&target.operator.timings);
    let is_due = !is_rollback && target.now >= retry;

    match &refusal.cause {
        RefusalCause::Conflict { managers } if may_force(target, managers, force_against) => {
            Ok(Retry::Forced)
        }
        RefusalCause::Conflict { managers } => Err(ApplyObstacle::Conflict(managers.clone())),
        RefusalCause::Denied { .. } | RefusalCause::Failed { .. } if is_due => Ok(Retry::Unforced),
        RefusalCause::Failed { message } => {
            let stall_time = refusal.stall_time(&target.operator.timings);
            Err(ApplyObstacle::Failed { message: message.clone(), stall_time, retry })
        }
        RefusalCause::Denied { message } => {
            Err(ApplyObstacle::Denied { message: message.clone(), retry })
        }
    }
}

/// Whether Belay may force a conflict with all of these field managers.
fn may_force(target: &Target<'_>, managers: &[String], force_against: &[&str]) -> bool {
    let adopted = target.adopted_managers();
    // `all` is true of an empty list, but a conflict with unknown managers must not be forced.
    !managers.is_empty()
        && managers.iter().map(String::as_str).all(|manager| {
            !is_gitops(manager)
                && (is_replaceable(target, manager)
                    || adopted.contains(&manager)
                    || force_against.contains(&manager))
        })
}

/// Whether Belay may force an apply against this manager without anybody's permission.
fn is_replaceable(target: &Target<'_>, manager: &str) -> bool {
    // The manager's entries in `managedFields` that own an image which the apply writes, and those
    // that own Belay's annotation.
    let mut image_entries = target.other_owners();
    image_entries.extend(
        target.joining_containers().into_iter().flat_map(|container| target.owners(container)),
    );
    image_entries.retain(|owner| owner.manager == manager);
    let mut annotation_entries =
        target.workload.annotation_owners.iter().filter(|owner| owner.manager == manager);

    // An apply takes only the fields that it changes. So whoever once wrote all annotations may
    // share `followed` long after losing the others.
    if image_entries.is_empty()
        && target.workload.followed_owners.iter().any(|owner| owner.manager == manager)
    {
        return true;
    }
    // After `kubectl rollout undo`, kubectl may still share Belay's own annotation, but no image.
    if target.owns_images() && image_entries.is_empty() {
        return annotation_entries.next().is_some();
    }
    // The API server gives this manager every field after `managedFields` were cleared.
    if manager == belay_ownership::BEFORE_FIRST_APPLY {
        return true;
    }

    // If a person's tool has changed an image, `decide` has stopped the update already.
    let tools = target.deployment_tools();
    let mut entries = image_entries.into_iter().chain(annotation_entries).peekable();
    entries.peek().is_some()
        && entries.all(|owner| tools.may_take_image_from(&owner.manager, owner.applies))
}

/// Reports why a change that is not a Rollback waits.
pub(super) fn report(
    target: &Target<'_>,
    obstacle: ApplyObstacle,
    findings: &mut Findings,
) -> StageOutcome {
    match obstacle {
        ApplyObstacle::GitOps(manager) => {
            findings.stall(Stall::GitOpsPreventsMove, gitops_message(&manager));
        }
        ApplyObstacle::Unjustified(message) => findings.stall(Stall::RefusedByBelay, message),
        ApplyObstacle::OtherRepository(message) => {
            findings.stall(Stall::RepositoryDiffers, message);
        }
        ApplyObstacle::Conflict(managers) => {
            let managers = managers.join(", ");
            findings.stall(Stall::FieldConflict, format!("{managers} owns the image"));
        }
        ApplyObstacle::Denied { message, retry } => {
            findings.wake(retry);
            let (stall, message) = denial::describe(&message, &target.operator.instance);
            findings.stall(stall, message);
        }
        ApplyObstacle::Failed { message, stall_time, retry } => {
            findings.wait_until(WaitReason::ApiBackoff, retry);
            if !findings.is_due_or_wake(stall_time, target.now) {
                findings.show_progress(Progress::ApplyFailed, message);
                return StageOutcome::Preparing;
            }
            findings.stall(Stall::WriteFailed, denial::describe_failure(&message));
        }
    }
    StageOutcome::Idle
}

/// Keeps showing a refusal in the status while Belay retries the apply.
pub(super) fn keep_refusal(target: &Target<'_>, release: &str, findings: &mut Findings) {
    if let Some((stall, message)) = target.refusal_stall(release) {
        findings.stall(stall, message);
        return;
    }

    let rollback_attempt = None;
    let Some(refusal) = target.refused_apply(release, rollback_attempt) else { return };
    let RefusalCause::Failed { message } = &refusal.cause else { return };
    if target.now < refusal.stall_time(&target.operator.timings) {
        findings.show_progress(Progress::ApplyFailed, message);
    } else {
        findings.stall(Stall::WriteFailed, denial::describe_failure(message));
    }
}
