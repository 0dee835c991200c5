//! The fields of the ReleaseTarget's status.

use belay_api::{
    gates::ForgeBudget,
    limits,
    target::{
        BlockStatus, CandidateStatus, Current, ForgeStatus, Gate, Revert, TargetStatus, UpdateStep,
        Waiting, Wanted, Workload,
    },
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{conditions, notes};
use crate::{
    block::Block,
    history::{first_image, name, open_activation},
    image::ImageRef,
    observed::{SourceAnswer, WorkloadFacts},
    plan::{Outcome, findings::Conclusions, pause, rollout::Rollout, target::Target},
    settings::Settings,
    text,
};

pub(super) fn build(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: &Outcome,
    found: &Conclusions,
) -> TargetStatus {
    let health = conditions::health(target, rollout, outcome, found);
    let mut conditions = conditions::build(found, Some(health), target.stored, target.now);
    conditions.extend(notes::about_selection(target, found));

    TargetStatus {
        containers: target.config.containers.iter().map(ToString::to_string).collect(),
        current: current(target),
        wanted: wanted(target, found),
        candidates: candidates(target, outcome, found),
        active: target.active.map(|active| name(active).to_owned()),
        hold: target.config.hold.as_ref().map(|hold| hold.as_str().to_owned()),
        blocked: blocked(target),
        reverts: reverts(target, found),
        pause: pause::status(target, found.keeps_pause_status),
        waiting: found
            .waiting
            .map(|(reason, until)| Waiting { reason: reason.into(), until: until.map(Time) }),
        forge: forge(target),
        conditions,
        ..identified(None, target.workload, target.settings)
    }
}

/// The stored status, marked as this operator's and as about this workload.
pub(super) fn identified(
    stored: Option<&TargetStatus>,
    workload: &WorkloadFacts,
    settings: &Settings,
) -> TargetStatus {
    TargetStatus {
        instance: Some(settings.instance.clone()),
        annotation_prefix: Some(settings.prefix.as_str().to_owned()),
        workload: Some(Workload {
            api_version: workload.api_version.clone(),
            kind: workload.kind.clone(),
            name: workload.name.clone(),
            uid: workload.uid.clone(),
        }),
        ..stored.cloned().unwrap_or_default()
    }
}

fn current(target: &Target<'_>) -> Option<Current> {
    let live = target.live_image();
    if live.is_empty() {
        return None;
    }

    let parsed = live.parse::<ImageRef>().ok();
    let recorded_digest =
        || target.image_in(target.active?, target.config.containers.first()?)?.digest.clone();
    let open = target.active.filter(|active| open_activation(active).is_some());
    Some(Current {
        image: Some(text::clipped(live.to_owned(), limits::IMAGE)),
        tag: shown_tag(target, live),
        digest: parsed
            .as_ref()
            .and_then(ImageRef::digest)
            .map(str::to_owned)
            .or_else(recorded_digest),
        release: open.map(|active| name(active).to_owned()),
    })
}

/// The image's tag, or its version if it is a digest of the fixed tag.
fn shown_tag(target: &Target<'_>, image: &str) -> Option<String> {
    let image = image.parse::<ImageRef>().ok()?;
    target.config.repo.pinned_version(&image).or_else(|| image.tag().map(str::to_owned))
}

fn wanted(target: &Target<'_>, found: &Conclusions) -> Option<Wanted> {
    let (image, release) = if let Some(wanted) = &found.wanted {
        wanted.clone()
    } else {
        let active = target.active?;
        (first_image(active)?.to_owned(), Some(name(active).to_owned()))
    };
    if image.is_empty() {
        return None;
    }

    let tag = shown_tag(target, &image);
    let image = Some(text::clipped(image, limits::IMAGE));
    let unchanged = target.stored_wanted().filter(|stored| stored.image == image);
    let since = unchanged.and_then(|stored| stored.since.clone()).unwrap_or(Time(target.now));
    Some(Wanted { image, tag, release, since: Some(since) })
}

fn candidates(target: &Target<'_>, outcome: &Outcome, found: &Conclusions) -> Vec<CandidateStatus> {
    let stored = target.stored_candidates();
    let selected = &found.selection.candidates;
    // Selection may not have run in this reconcile.
    if selected.is_empty() && (!matches!(outcome, Outcome::Idle) || target.versions().is_none()) {
        return stored.to_vec();
    }

    let mut statuses: Vec<CandidateStatus> = Vec::new();
    for candidate in selected {
        if candidate.tag.is_empty() || statuses.iter().any(|listed| listed.tag == candidate.tag) {
            continue;
        }

        // A gate that a later stage has found replaces the one from selection, unless that is a
        // hold.
        let (gate, message) = match found.gates.get(candidate.tag.as_str()) {
            Some((gate, message)) if candidate.gate != Some(Gate::Hold) => (Some(*gate), message),
            _ => (candidate.gate, &candidate.message),
        };
        let new = CandidateStatus::new(&candidate.tag, gate);
        let same_wait = stored.iter().find(|old| old.tag == new.tag && is_same_wait(old, &new));
        let since = same_wait.and_then(|old| old.since.clone()).unwrap_or(Time(target.now));
        statuses.push(CandidateStatus {
            message: if message.is_empty() { None } else { Some(message.clone()) },
            since: Some(since),
            ..new
        });
    }
    statuses
}

/// Whether a candidate keeps the time since which it waits. It does when it passes one gate and
/// meets the next. But a wait for the registry starts anew, because Belay's polls and timeouts
/// count from there.
fn is_same_wait(old: &CandidateStatus, new: &CandidateStatus) -> bool {
    let step = |candidate: &CandidateStatus| {
        candidate.known_gate().filter(|gate| *gate != Gate::Blocked)?.step()
    };
    old.gate == new.gate
        || (matches!(step(old), Some(UpdateStep::Release | UpdateStep::Image))
            && step(new) == Some(UpdateStep::Release))
}

/// The blocks in force: the highest version first, or the latest digest.
fn blocked(target: &Target<'_>) -> Vec<BlockStatus> {
    let mut blocks: Vec<_> = target.blocks().map(|(_, block)| block).collect();
    blocks.retain(|block| block.counts_at(target.now));

    let rank = |block: &Block| block.from.rank(&target.config.tag_pattern);
    let left_at = |block: &Block| block.left.unwrap_or(target.now);
    blocks.sort_by(|first, second| {
        rank(second).order(&rank(first)).then(left_at(second).cmp(&left_at(first)))
    });

    let status = |block: &Block| BlockStatus {
        from: limits::clip(&block.from.tag, limits::TAG),
        to: block.to.as_ref().map(|mark| limits::clip(&mark.tag, limits::TAG)),
        reason: block.reason.into(),
        until: block.until.map(Time),
        count: Some(block.count),
    };
    blocks.into_iter().take(limits::BLOCKS).map(status).collect()
}

fn reverts(target: &Target<'_>, found: &Conclusions) -> Vec<Revert> {
    let mut reverts = target.stored.map(|stored| stored.reverts.clone()).unwrap_or_default();
    if let Some((manager, image)) = &found.revert {
        reverts.push(Revert {
            manager: limits::clip(manager, limits::FIELD_MANAGER),
            value: limits::clip(image, limits::IMAGE),
            time: Time(target.now),
        });
        let excess = reverts.len().saturating_sub(limits::REVERTS);
        reverts.drain(..excess);
    }
    reverts
}

/// The state of GitHub's rate limit.
fn forge(target: &Target<'_>) -> Option<ForgeStatus> {
    if target.config.repo.is_registry() {
        return None;
    }
    let (budget, reset_time) = match target.observed.source.value() {
        Some(SourceAnswer::Throttled { until }) => (ForgeBudget::Exhausted, Some(Time(*until))),
        Some(SourceAnswer::Found { is_low: true, .. }) => (ForgeBudget::Low, None),
        Some(_) => (ForgeBudget::Ok, None),
        None => return target.stored?.forge.clone(),
    };
    Some(ForgeStatus { budget: budget.into(), reset_time })
}
