//! Names what an image means that Belay did not write. Every rule about such an image starts here.

use belay_api::{Release, gates::Verdict, reasons::ActiveReason};
use belay_workload::is_helm;
use jiff::Timestamp;

use crate::{
    history::{
        Began, activations, began, changed_by, condition, is_applied, is_same, is_update,
        last_activation, name, open_activation, reason, verdict,
    },
    observed::HeldBy,
    plan::target::{NOBODY, Replaced, Target},
    time,
};

pub(super) enum Meaning<'a> {
    /// Nobody meant to change the version. It is certain if the post-renderer has said so, or if
    /// the workload shows that it was forgotten.
    Accident { change: Change<'a>, is_certain: bool },
    /// A person went back.
    Rollback(Change<'a>),
    /// A person wants this version.
    Choice(Change<'a>),
    /// The image came with the workload, and says nothing about the version that anybody wants.
    NewWorkload,
    /// Only the source can tell a blocked version from a later hotfix, and it has not answered.
    Unknown,
}

pub(super) struct Change<'a> {
    pub(super) replaced: Replaced<'a>,
    pub(super) manager: &'a str,
    pub(super) means: Means,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Means {
    /// Helm, or another tool whose image Belay may replace.
    Tool,
    /// `kubectl rollout undo`.
    Undo,
    Edit,
}

/// `None` if the image is Belay's, or a pending Rollback is about to replace it.
pub(super) fn of<'a>(target: &Target<'a>) -> Option<Meaning<'a>> {
    if target.history.has_pending() {
        return None;
    }
    let Some(replaced) = target.replaced() else {
        return came_with_workload(target).then_some(Meaning::NewWorkload);
    };
    let owners = target.other_owners();
    // A manifest that names the bare tag says nothing about which digest anybody wants.
    let is_tool = |owner: &HeldBy| {
        target.is_tool(owner) || (target.is_unpinned() && owner.is_kubectl_apply())
    };
    Some(match (owners.iter().copied().find(|owner| !is_tool(owner)), owners.first()) {
        (None, Some(tool)) => by_tool(target, replaced, &tool.manager),
        (Some(person), _) => by_person(target, replaced, &person.manager),
        (None, None) => by_person(target, replaced, NOBODY),
    })
}

fn came_with_workload(target: &Target<'_>) -> bool {
    let Some(active) = target.active else { return !target.has_history() };
    open_activation(active).is_some_and(|open| target.is_of_this_workload(open))
        && matches!(
            reason(active, "Active"),
            Some(ActiveReason::Baseline | ActiveReason::WrittenByOther)
        )
        && target.releases().all(|other| is_same(other, active) || !target.has_run_here(other))
}

fn by_tool<'a>(target: &Target<'a>, replaced: Replaced<'a>, manager: &'a str) -> Meaning<'a> {
    let replaced = unrepaired(target, &replaced).unwrap_or(replaced);
    let from = target.rank(replaced.release);
    let change = Change { replaced, manager, means: Means::Tool };
    if repeats_a_persons_choice(target, &change.replaced) {
        return Meaning::Choice(change);
    }
    if let Some(acceptance) = target.acceptance() {
        // A chart that moves to another repository brings its old tag along, unasked.
        let is_lower = acceptance == Began::Accepted && target.live_version().1.is_below(&from);
        return if is_lower { Meaning::Rollback(change) } else { Meaning::Choice(change) };
    }
    if let Some(release) = target.kept_by_upgrade(change.replaced.release)
        && let Some(activation) = last_activation(release)
    {
        let replaced = Replaced { release, activation, ..change.replaced };
        return Meaning::Accident { change: Change { replaced, ..change }, is_certain: true };
    }
    // A rollback would have brought back the copies of its revision.
    let is_certain = target.workload.lacks_copies;
    if target.is_unpinned() {
        return Meaning::Accident { change, is_certain };
    }
    let (live, rank) = target.live_version();
    let is_back = ran_before(target) && rank.is_back_from(&from);
    if is_back && takes_back_its_choice(target, change.replaced.release) {
        return Meaning::Choice(change);
    }
    if is_back && !is_certain && is_young(target, &change.replaced) {
        return Meaning::Rollback(change);
    }
    let may_be_named = target.versions().is_none_or(|all| all.get(&live).is_some());
    let is_higher = rank.is_above(&from) || (rank.digest.is_some() && may_be_named);
    if is_higher && !target.was_refused() {
        return Meaning::Choice(change);
    }
    if is_higher
        && target.versions().is_none()
        && target.blocks().all(|(_, block)| block.from.tag != live)
    {
        return Meaning::Unknown;
    }
    Meaning::Accident { change, is_certain }
}

/// Whether a tool returns from a version that only it ever wanted, as when an upgrade with a new
/// tag fails. That says nothing against the version.
fn takes_back_its_choice(target: &Target<'_>, left: &Release) -> bool {
    let before = left.status.as_ref().and_then(|status| status.previous_release.as_ref());
    is_untried_choice(left)
        && before.map(|before| before.release_ref.name.as_str()) == target.active.map(name)
}

/// Whether a tool has only written again what a person had put in place of that Release.
fn repeats_a_persons_choice(target: &Target<'_>, replaced: &Replaced<'_>) -> bool {
    let Some(manager) = changed_by(replaced.release, replaced.activation) else { return false };
    let writer = HeldBy { manager: manager.clone(), applies: false, time: None };
    let mut runs = target.active.into_iter().flat_map(activations);
    !target.is_tool(&writer)
        && !target.is_unpinned()
        && runs.any(|run| {
            run.start_time.0 >= replaced.ended && run.initiator.as_ref() == Some(&manager)
        })
}

fn is_untried_choice(release: &Release) -> bool {
    activations(release).iter().all(|run| {
        (run.initiator.as_deref().is_some_and(is_helm) || began(release, run) == Began::Accepted)
            && verdict(run) == Some(Verdict::Superseded)
    })
}

/// The Release that an earlier accident replaced, if a tool has written again before the repair.
fn unrepaired<'a>(target: &Target<'a>, last: &Replaced<'a>) -> Option<Replaced<'a>> {
    let release = *target.line().last()?;
    let activation = last_activation(release)?;
    let is_unrepaired = target.is_of_this_workload(activation)
        && changed_by(release, activation).is_some()
        && !is_untried_choice(release)
        && target.rank(last.release).is_below(&target.rank(release))
        && !target.is_blocked_in_group(release);
    is_unrepaired.then_some(Replaced { release, activation, ended: last.ended })
}

/// Whether the live image ran before the Release that it has replaced.
fn ran_before(target: &Target<'_>) -> bool {
    let mut runs = target.active.into_iter().flat_map(activations);
    let replaced = target.last_active().and_then(last_activation);
    runs.any(|run| {
        run.end_time.is_some() && Some(&run.start_time) <= replaced.map(|last| &last.start_time)
    })
}

/// With nothing else to go by: people roll back soon after an update.
fn is_young(target: &Target<'_>, replaced: &Replaced<'_>) -> bool {
    first_healthy(target, replaced.release)
        .is_none_or(|since| replaced.ended < time::after(since, target.settings.revert_window))
}

/// When a Release first became healthy after its update. A return to it does not restart the clock.
fn first_healthy(target: &Target<'_>, release: &Release) -> Option<Timestamp> {
    let runs = activations(release);
    let update = runs.iter().rposition(|run| is_update(release, run)).unwrap_or_default();
    let first = runs.iter().skip(update).find(|run| verdict(run) == Some(Verdict::Healthy))?;
    match condition(release, "Healthy") {
        Some(healthy) if runs.last() == Some(first) => Some(healthy.last_transition_time.0),
        // An earlier run keeps no time of its verdict.
        _ => Some(time::after(first.start_time.0, target.config.bake)),
    }
}

fn by_person<'a>(target: &Target<'a>, replaced: Replaced<'a>, manager: &'a str) -> Meaning<'a> {
    let from = target.rank(replaced.release);
    let (_, rank) = target.live_version();
    // An image without a version counts as a step back only if it ran before.
    let is_back = rank.is_below(&from)
        || (ran_before(target) && !target.is_unpinned() && rank.is_back_from(&from));
    // `kubectl rollout undo` also restores the annotations of the old ReplicaSet. A ReplicaSet from
    // before Belay's first update has no `release` annotation, so such an undo removes it. That
    // proves an undo only if Belay wrote the replaced image, because only then was there one.
    let lost_annotation = is_back && is_applied(replaced.release, replaced.activation);
    let is_undo = target.active.is_some_and(|active| {
        let before = activations(active).iter().nth_back(1);
        let ran_before_belay =
            lost_annotation && before.is_some_and(|before| !is_applied(active, before));
        target.annotated().map_or(ran_before_belay, |annotated| annotated == name(active))
    });
    let change =
        Change { replaced, manager, means: if is_undo { Means::Undo } else { Means::Edit } };
    if is_back { Meaning::Rollback(change) } else { Meaning::Choice(change) }
}
