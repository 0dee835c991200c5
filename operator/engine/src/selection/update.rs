//! Estimates whether a target has an update, before its Releases are known.
//!
//! After a start, the operator uses that to let such targets start before it has listed all
//! Releases.

use std::collections::BTreeMap;

use belay_api::{
    annotations::Mode,
    target::{Attention, CandidateStatus, TargetStatus},
};
use jiff::Timestamp;

use super::{Context, Running, Versions, select};
use crate::{
    annotations::ParsedAnnotations, image::ImageRef, observed::WorkloadFacts, settings::Settings,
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

    let live = target.containers.first().and_then(|name| workload.image(name));
    let live = live.and_then(|image| image.parse::<ImageRef>().ok());
    let digest = live.as_ref().and_then(|image| target.repo.pinned_version(image));
    let context = Context {
        releases,
        prefix: &settings.prefix,
        namespace: None,
        running: Running {
            release_tag: digest.as_deref(),
            image_tag: live.as_ref().and_then(ImageRef::tag),
        },
        blocks: &[],
        allowed: None,
        missing: &BTreeMap::new(),
        flaws: &BTreeMap::new(),
        approvals: &BTreeMap::new(),
        seen: &BTreeMap::new(),
        now,
    };

    let is_stuck = |tag: &str| {
        let gate = stored
            .candidates
            .iter()
            .find(|candidate| candidate.tag == tag)
            .and_then(CandidateStatus::known_gate);
        gate.is_some_and(|gate| gate.attention() != Attention::Quiet || gate.step().is_none())
    };
    target.mode == Mode::Apply
        && target.group.is_none()
        && select(&target, &context).chosen().is_some_and(|chosen| !is_stuck(&chosen.tag))
}
