//! Tells whether a request still asks for something.
//!
//! The annotation stays on the workload, and an undo or a restore can bring an old one back. So its
//! presence means nothing: the request's state follows from the Releases and from the time.

use belay_api::{Release, target::Gate};

use super::{checks, version};
use crate::{
    history::{created, is_system, tag},
    plan::{
        approval,
        findings::ClosedGate,
        target_view::{Member, Target},
    },
    selection::Candidate,
    stored::{
        chosen::Chosen,
        deploy::{Acceptance, DeployRequest},
    },
};

fn open_request<'t>(target: &'t Target<'_>) -> Option<&'t DeployRequest> {
    target.request.as_ref().filter(|request| why_closed(target, request).is_none())
}

/// The request that waits for the operator's answer.
pub(crate) fn unanswered<'t>(target: &'t Target<'_>) -> Option<&'t DeployRequest> {
    open_request(target).filter(|request| request.answer.is_none())
}

/// The version of an accepted request, until its update has begun on this target.
pub(crate) fn accepted_candidate(target: &Target<'_>) -> Option<Candidate> {
    let Acceptance { version, image_tag, .. } = open_request(target)?.acceptance()?;
    Some(version::candidate(target, version, image_tag))
}

/// The accepted request that asks for this candidate.
pub(crate) fn accepted_for<'t>(
    target: &'t Target<'_>,
    candidate: &Candidate,
) -> Option<&'t DeployRequest> {
    let request = open_request(target)?;
    (request.acceptance()?.version == candidate.tag).then_some(request)
}

/// The request for which Belay has just applied this Release.
pub(crate) fn request_that_applied<'t>(
    target: &'t Target<'_>,
    release: &Release,
) -> Option<&'t DeployRequest> {
    let request = target.request.as_ref().filter(|request| request.acceptance().is_some())?;
    record_of(target, release, request)?.run(release).is_none().then_some(request)
}

/// The gate of a hold or a freeze that has begun since the request was accepted.
pub(crate) fn later_hold(target: &Target<'_>, request: &DeployRequest) -> Option<ClosedGate> {
    let accepted = request.acceptance()?;
    let release = target.release_of(&accepted.version)?;

    if target.settings.hold.is_some()
        && !accepted.knows_hold(target.workload, &target.operator.prefix)
    {
        return Some(ClosedGate::new(Gate::Hold, "a person holds the target"));
    }
    let is_frozen =
        target.settings.is_frozen && !accepted.was_frozen && !approval::has_begun(target, release);
    is_frozen.then(|| ClosedGate::new(Gate::Hold, "a person holds the namespace"))
}

/// Why a request asks for nothing, or `None` if it still does.
pub(crate) fn why_closed(target: &Target<'_>, request: &DeployRequest) -> Option<&'static str> {
    let is_used = |release| {
        record_of(target, release, request).is_some_and(|chosen| chosen.run(release).is_some())
    };
    if request.refusal().is_some() {
        return Some("the operator has refused it");
    }
    if target.releases().any(is_used) {
        return Some("it has been used");
    }
    // Otherwise, whoever may change one member could run the migration of the whole group.
    if !target.peers.iter().all(|peer| agrees(target, peer, request)) {
        return Some("another member of the group lacks the request, or has refused it");
    }

    if let Some(accepted) = request.acceptance() {
        return why_outdated(target, request, accepted);
    }
    // Once one member has accepted it, a crash of the operator must not keep the others from that.
    let copies = target.peers.iter().filter_map(|peer| peer.summary.request.as_deref());
    let has_expired = copies.chain([request]).all(|copy| copy.expires() <= target.now);
    has_expired.then_some("the operator has not answered in time")
}

fn why_outdated(
    target: &Target<'_>,
    request: &DeployRequest,
    accepted: &Acceptance,
) -> Option<&'static str> {
    let Some(release) = target
        .release_of(&accepted.version)
        .filter(|release| record_of(target, release, request).is_some())
    else {
        return Some("its Release does not record it");
    };
    let candidate = version::candidate(target, &accepted.version, &accepted.image_tag);

    if target.now >= request.expires() && !approval::has_begun(target, release) {
        Some("the update has not begun within an hour")
    } else if checks::blocks_not_allowed(target, &candidate)
        .any(|(_, block)| !request.overrides(block))
    {
        Some("the version has been blocked")
    } else if target.is_rejected(&candidate.tag) && !request.force {
        Some("somebody has rejected the version")
    } else if has_person_gone_back(target, accepted)
        || version::running_above(target, &candidate).is_some()
    {
        Some("somebody has moved the target to another version")
    } else {
        None
    }
}

/// Whether somebody has asked for a Rollback since, on any member. An automatic one does not count,
/// because the chosen version may be the fix for its cause.
fn has_person_gone_back(target: &Target<'_>, accepted: &Acceptance) -> bool {
    let of_peers = target.peers.iter().filter_map(|peer| peer.observed.rollback.as_deref());
    let mut rollbacks = target.history.rollbacks.iter().copied().chain(of_peers);
    rollbacks
        .any(|rollback| !is_system(rollback) && created(&rollback.metadata) > Some(accepted.time))
}

/// Whether another member carries the same request, or has carried it out.
fn agrees(target: &Target<'_>, peer: &Member<'_>, request: &DeployRequest) -> bool {
    let carries_it = peer.summary.request.as_ref().is_some_and(|copy| {
        copy.id == request.id
            && copy.tag == request.tag
            && copy.refusal().is_none()
            && copy
                .acceptance()
                .zip(request.acceptance())
                .is_none_or(|(other, own)| other.version == own.version)
    });
    let has_moved = peer.active.zip(request.acceptance()).is_some_and(|(active, accepted)| {
        tag(active) == accepted.version && record_of(target, active, request).is_some()
    });
    carries_it || has_moved
}

fn record_of(target: &Target<'_>, release: &Release, request: &DeployRequest) -> Option<Chosen> {
    Chosen::from_release(release, &target.operator.prefix)
        .filter(|chosen| chosen.request == request.id)
}
