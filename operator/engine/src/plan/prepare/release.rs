//! Stores a candidate as a Release with its images, before they are applied.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    Release,
    conditions::{APPROVAL_REQUESTED, ConditionStatus, ReleaseState},
    reasons::{ApprovalRequestedReason, ReleaseReadyReason},
    release::ContainerImage,
    target::{Gate, Note},
};

use super::{
    Check, Move, dry_run,
    image::{self, Checked},
    migration_image, ownership,
};
use crate::{
    annotations::ContainerName,
    block::{Allowed, Block},
    history::{images, last_activation},
    image::ImageRef,
    plan::{
        IntendedImage, Outcome, Step, approval,
        common::objects::{put, write_block, write_release},
        decide::{Cleared, concurrency_gate},
        findings::{Findings, Stall},
        group, migration,
        new_release::{Origin, create_release},
        pause,
        source::registry,
        target::Target,
    },
    selection::Candidate,
};

pub(super) fn for_candidate<'a>(
    target: &Target<'a>,
    cleared: &Cleared,
    force_against: Option<&'a str>,
    findings: &mut Findings,
) -> Check<Move<'a>> {
    let candidate = cleared.candidate();
    let images = next_images(target, candidate, findings)?;
    let (name, force_against) =
        (target.release_name(&candidate.tag), Vec::from_iter(force_against));
    // While the API server refuses the apply, polling the registry would be wasted.
    if let Some(refused) = ownership::last_refusal(target, &name, None)
        && let Err(obstacle) = ownership::retry(target, refused, &force_against)
    {
        findings.want(images.first().map(|one| one.image.clone()).unwrap_or_default(), Some(name));
        return Break(ownership::report(target, obstacle, findings));
    }
    let release = store(target, candidate, images, findings)?;
    let mut change = Move::update(target, cleared, release);
    change.force_against = force_against;
    dry_run::check(target, &change, findings)?;
    let unready = group::unready_member(target, &candidate.tag);
    let unready = unready.map(|message| (Gate::WaitingForGroup, message));
    if let Some((gate, message)) = unready.or_else(|| concurrency_gate(target, findings)) {
        findings.gate(&candidate.tag, gate, message);
        return Break(Outcome::Idle);
    }
    let job = match migration::gate(target, release, findings) {
        Break(Outcome::Write(Step::WriteJob(write))) => {
            Some(migration_image::check_job(target, candidate, release, *write, findings)?)
        }
        Break(outcome) => return Break(outcome),
        Continue(()) => None,
    };
    dry_run::confirm(target, &candidate.tag, findings)?;
    let step = job.map(|write| Step::WriteJob(Box::new(write)));
    match step.or_else(|| use_allow(target, release, candidate)) {
        Some(step) => Break(Outcome::Write(step)),
        None => Continue(change),
    }
}

/// Stores the candidates that wait for an approval or a window, so that a person can see and approve
/// their digests. The registry is asked again only when one may start.
pub(super) fn offer(
    target: &Target<'_>,
    waiting: &[Candidate],
    findings: &mut Findings,
) -> Outcome {
    let is_stored = |candidate: &&Candidate| {
        target.history.release(&target.release_name(&candidate.tag)).is_some_and(|release| {
            !images(release).is_empty()
                && approval::is_requested(release) == request(target, release, candidate).is_some()
        })
    };
    let mut outcome = Outcome::Idle;
    for candidate in waiting.iter().filter(|one| !is_stored(one)) {
        let Continue(images) = next_images(target, candidate, findings) else { continue };
        match store(target, candidate, images, findings) {
            Break(write @ Outcome::Write(_)) => return write,
            Break(Outcome::Undecided) => outcome = Outcome::Undecided,
            _ => {}
        }
    }
    outcome
}

/// The message of the Release's request for approval; `None` if it makes no request. The message is
/// empty unless it explains why an earlier approval no longer counts. During a hold an existing request
/// stays, but a new one is made only to report such an approval.
fn request(target: &Target<'_>, release: &Release, candidate: &Candidate) -> Option<String> {
    let void = || approval::of(target).remove(candidate.tag.as_str())?.void;
    match candidate.gate? {
        Gate::Approval => Some(void().unwrap_or_default()),
        Gate::Hold if approval::is_requested(release) => Some(void().unwrap_or_default()),
        Gate::Hold if target.config.approval.is_some() => void(),
        _ => None,
    }
}

fn next_images(
    target: &Target<'_>,
    candidate: &Candidate,
    findings: &mut Findings,
) -> Check<Vec<IntendedImage>> {
    match target.next_images(&candidate.tag, &candidate.image_tag) {
        Ok(images) => Continue(images),
        Err((cause, message)) => stall(cause, message, findings),
    }
}

/// Continues once the candidate's Release has the images that the registry has now.
fn store<'a>(
    target: &Target<'a>,
    candidate: &Candidate,
    images: Vec<IntendedImage>,
    findings: &mut Findings,
) -> Check<&'a Release> {
    let mut checked = Vec::new();
    for image in images {
        checked.push(image::check(target, candidate, image, findings)?);
    }
    let first = checked.first().map(|one| one.image.clone()).unwrap_or_default();
    let name = target.release_name(&candidate.tag);
    // The status's `wanted` names only a version that may start, not one that waits at a gate.
    let want = |findings: &mut Findings| {
        if candidate.gate.is_none() {
            findings.want(first.clone(), Some(name.clone()));
        }
    };
    let Some(release) = target.history.release(&name) else {
        let labels = registry::labels(target, &first);
        want(findings);
        if target.is_name_taken(&name) {
            let message = format!("a Release of another target is called {name}");
            return stall(Stall::ReleaseNameTaken, message, findings);
        }
        return Break(Outcome::Write(create_release(
            target,
            &candidate.tag,
            Origin::Source,
            labels,
            findings,
        )));
    };
    // The id survives a rename of the repository.
    let id = release.status.as_ref().and_then(|status| status.repository_id);
    let is_renamed = id.is_some() && id == target.repository_id();
    // A registry's tag names the image itself, whichever source the Release was first made from.
    if !(target.is_from_source(release) || is_renamed || target.config.repo.is_registry()) {
        let message = format!("{name} is a Release of another repository");
        return stall(Stall::ReleaseNameTaken, message, findings);
    }
    if let Some(message) = checked.iter().find_map(|one| moved_tag(target, release, candidate, one))
    {
        findings.note(Note::TagMoved, &message);
        findings.gate(&candidate.tag, Gate::TagMoved, message);
        return Break(Outcome::Idle);
    }
    want(findings);
    if candidate.gate.is_some()
        && (self::images(release).is_empty() || migration_image::was_waiting(target, candidate))
    {
        let own: Vec<_> = checked.iter().map(|one| one.image.as_str()).collect();
        migration_image::record_for_offer(target, candidate, release, &own, findings)?;
    }
    if let Some(step) = store_images(target, release, candidate, &checked) {
        return Break(Outcome::Write(step));
    }
    Continue(release)
}

fn stall<T>(stall: Stall, message: String, findings: &mut Findings) -> Check<T> {
    findings.stall(stall, message);
    Break(Outcome::Idle)
}

fn moved_tag(
    target: &Target<'_>,
    release: &Release,
    candidate: &Candidate,
    checked: &Checked,
) -> Option<String> {
    // A Release that has only been waiting has never used its digest, so the tag may move. The new
    // digest then needs its own approval.
    if target.config.has_waiting_releases()
        && last_activation(release).is_none()
        && !approval::has_begun(target, release)
    {
        return None;
    }
    // The same release may have run as another variant, which has another digest.
    let tag = |image: &str| Some(image.parse::<ImageRef>().ok()?.tag()?.to_owned());
    let old = target.image_in(release, &checked.container)?;
    let before = old.digest.as_ref().filter(|_| tag(&old.asked) == tag(&checked.image))?;
    let now = checked.digest.as_ref().filter(|now| *now != before)?;
    Some(format!("{} pointed to {before} and now points to {now}", candidate.tag))
}

fn store_images(
    target: &Target<'_>,
    release: &Release,
    candidate: &Candidate,
    checked: &[Checked],
) -> Option<Step> {
    let image = |container: &ContainerName| {
        let checked = checked.iter().find(|one| one.container == *target.leader(container))?;
        let container = container.to_string();
        let old = images(release).iter().find(|one| one.container == container);
        Some(ContainerImage {
            container,
            asked: checked.image.clone(),
            stored: old.filter(|old| old.asked == checked.image).and_then(|old| old.stored.clone()),
            digest: checked.digest.clone().or_else(|| old?.digest.clone()),
        })
    };
    let mut status = release.status.clone().unwrap_or_default();
    status.signature = Some(release.config().signature().as_str().to_owned());
    status.repository_id = target.repository_id().or(status.repository_id);
    status.images = target.config.containers.iter().filter_map(image).collect();
    if let Some(message) = request(target, release, candidate) {
        let requested = ApprovalRequestedReason::Approval;
        put(&mut status.conditions, requested, ConditionStatus::True, &message, target.now);
    } else {
        status.conditions.retain(|one| one.type_ != APPROVAL_REQUESTED);
    }
    if release.status.as_ref() == Some(&status) || target.history.is_active(release) {
        return None;
    }
    if candidate.gate.is_none() && pause::will_pause(target) {
        let pausing = ReleaseState::from(ReleaseReadyReason::Pausing);
        put(&mut status.conditions, pausing, ConditionStatus::Unknown, "", target.now);
    }
    Some(write_release(release, status))
}

/// The annotation `allow` overrides a block only once. This records, in each block that covers the
/// candidate, that the candidate's next activation is that one use.
fn use_allow(target: &Target<'_>, release: &Release, candidate: &Candidate) -> Option<Step> {
    let ordinal = last_activation(release).map_or(1, |last| last.ordinal.saturating_add(1));
    let allowed = Some(Allowed { value: target.allowed()?.to_owned(), ordinal });
    let rank = target.rank_of_tag(&candidate.tag);
    let (blocked, block) = target.blocks().find(|(_, block)| {
        target.covers(block, &candidate.tag, &rank) && block.allowed != allowed
    })?;
    Some(write_block(blocked, &Block { allowed, ..block.clone() }))
}
