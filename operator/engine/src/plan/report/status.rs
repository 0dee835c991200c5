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
    plan::{Outcome, findings::Found, pause, rollout::Rollout, target::Target},
    settings::Settings,
    text,
};

pub(super) fn build(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: &Outcome,
    found: &Found,
) -> TargetStatus {
    let health = conditions::health(target, rollout, outcome, found);
    let mut conditions = conditions::build(found, Some(health), target.stored, target.now);
    conditions.extend(notes::about_selection(target, found));
    let waiting = found.waiting;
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
        waiting: waiting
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
    let live = Some(target.live_image()).filter(|live| !live.is_empty())?;
    let parsed = live.parse::<ImageRef>().ok();
    let recorded =
        || target.image_in(target.active?, target.config.containers.first()?)?.digest.clone();
    let open = target.active.filter(|active| open_activation(active).is_some());
    Some(Current {
        image: Some(text::clipped(live.to_owned(), limits::IMAGE)),
        tag: shown_tag(target, live),
        digest: parsed.as_ref().and_then(ImageRef::digest).map(str::to_owned).or_else(recorded),
        release: open.map(|active| name(active).to_owned()),
    })
}

fn shown_tag(target: &Target<'_>, image: &str) -> Option<String> {
    let image = image.parse::<ImageRef>().ok()?;
    target.config.repo.pinned_version(&image).or_else(|| image.tag().map(str::to_owned))
}

fn wanted(target: &Target<'_>, found: &Found) -> Option<Wanted> {
    let running = || {
        let active = target.active?;
        Some((first_image(active)?.to_owned(), Some(name(active).to_owned())))
    };
    let (image, release) = found.wanted.clone().or_else(running).filter(|one| !one.0.is_empty())?;
    let tag = shown_tag(target, &image);
    let image = Some(text::clipped(image, limits::IMAGE));
    let stored = target.stored.and_then(|stored| stored.wanted.as_ref());
    let since = stored.filter(|stored| stored.image == image).and_then(|one| one.since.clone());
    Some(Wanted { image, tag, release, since: since.or(Some(Time(target.now))) })
}

fn candidates(target: &Target<'_>, outcome: &Outcome, found: &Found) -> Vec<CandidateStatus> {
    let stored = target.stored.map(|stored| stored.candidates.as_slice()).unwrap_or_default();
    let selected = &found.selection.candidates;
    // Selection may not have run in this reconcile.
    if selected.is_empty() && (!matches!(outcome, Outcome::Idle) || target.versions().is_none()) {
        return stored.to_vec();
    }
    let mut all: Vec<CandidateStatus> = Vec::new();
    for candidate in selected {
        if candidate.tag.is_empty() || all.iter().any(|one| one.tag == candidate.tag) {
            continue;
        }
        let (gate, message) = match found
            .gates
            .get(candidate.tag.as_str())
            .filter(|_| candidate.gate != Some(Gate::Hold))
        {
            Some((gate, message)) => (Some(*gate), message),
            None => (candidate.gate, &candidate.message),
        };
        let new = CandidateStatus::new(&candidate.tag, gate);
        let stored = stored.iter().find(|one| one.tag == new.tag && is_same_wait(one, &new));
        all.push(CandidateStatus {
            message: Some(message.clone()).filter(|text| !text.is_empty()),
            since: stored.and_then(|stored| stored.since.clone()).or(Some(Time(target.now))),
            ..new
        });
    }
    all
}

/// A wait goes on when the version passes one gate and meets the next. A wait for the registry starts its own
/// time, because Belay's polls and its patience count from there.
fn is_same_wait(old: &CandidateStatus, new: &CandidateStatus) -> bool {
    let step = |one: &CandidateStatus| one.known_gate().filter(|it| *it != Gate::Blocked)?.step();
    old.gate == new.gate
        || (matches!(step(old), Some(UpdateStep::Release | UpdateStep::Image))
            && step(new) == Some(UpdateStep::Release))
}

/// The blocks in force: the highest version first, or the latest digest.
fn blocked(target: &Target<'_>) -> Vec<BlockStatus> {
    let mut blocks: Vec<_> = target.blocks().map(|(_, block)| block).collect();
    blocks.retain(|block| block.counts_at(target.now));
    let rank = |block: &Block| block.from.rank(&target.config.tag_pattern);
    let left = |block: &Block| block.left.unwrap_or(target.now);
    blocks.sort_by(|one, other| rank(other).order(&rank(one)).then(left(other).cmp(&left(one))));
    let status = |block: &Block| BlockStatus {
        from: limits::clip(&block.from.tag, limits::TAG),
        to: block.to.as_ref().map(|mark| limits::clip(&mark.tag, limits::TAG)),
        reason: block.reason.into(),
        until: block.until.map(Time),
        count: Some(block.count),
    };
    blocks.into_iter().take(limits::BLOCKS).map(status).collect()
}

fn reverts(target: &Target<'_>, found: &Found) -> Vec<Revert> {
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
