//! Estimates whether a target has an update, before its Releases are known.
//!
//! After a restart, listing all Releases takes a while. The operator uses this estimate to let
//! targets with an update go ahead before that list is complete.

use belay_api::{
    annotations::Mode,
    target::{Attention, CandidateStatus, TargetStatus},
};
use jiff::Timestamp;

use super::{RunningImage, SelectionContext, Versions, select};
use crate::{
    annotations::ParsedAnnotations, image::ImageRef, settings::Settings,
    workload::facts::WorkloadFacts,
};

/// Whether a workload outside a group would probably move to one of these versions, judged by its
/// image and its stored status alone. Only the plan can say for sure.
pub fn has_update(
    workload: &WorkloadFacts,
    stored: &TargetStatus,
    releases: &Versions,
    settings: &Settings,
    now: Timestamp,
) -> bool {
    let ParsedAnnotations::Followed { settings: target, .. } = workload.parse_annotations(settings)
    else {
        return false;
    };
    if target.mode != Mode::Apply || target.is_manual || target.group.is_some() {
        return false;
    }

    let live = target.containers.first().and_then(|name| workload.image(name));
    let live = live.and_then(|image| image.parse::<ImageRef>().ok());
    // For a mutable tag, the running version is the digest that the image is pinned to.
    let pinned_version = live.as_ref().and_then(|image| target.repo.pinned_version(image));
    let running = RunningImage {
        release_tag: pinned_version.as_deref(),
        image_tag: live.as_ref().and_then(ImageRef::tag),
    };
    let context = SelectionContext::without_history(releases, running, &settings.prefix, now);

    select(&target, &context).chosen().is_some_and(|chosen| !is_stuck(&chosen.tag, stored))
}

/// Whether the stored status shows the tag at a gate that is not an ordinary step of an update.
fn is_stuck(tag: &str, stored: &TargetStatus) -> bool {
    let candidate = stored.candidates.iter().find(|candidate| candidate.tag == tag);
    let Some(gate) = candidate.and_then(CandidateStatus::known_gate) else { return false };
    gate.attention() != Attention::Quiet || gate.step().is_none()
}
