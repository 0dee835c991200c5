//! Decides what it means when the workload has an image that Belay did not write.
//!
//! The same change can be an accident, a rollback or a choice. For example, Helm may write an old
//! tag because somebody forgot the post-renderer, or because somebody ran `helm rollback`. Belay
//! must repair the first and respect the second. Every rule about such an image starts from
//! [`Meaning`].

use belay_api::{Release, reasons::ActiveReason, release::Verdict};
use belay_workload::{is_helm, is_kubectl, loan::BORROWER};
use jiff::Timestamp;

use crate::{
    history::{
        activations, condition, is_same, last_activation, name, open_activation, previous_release,
        reason, verdict, written_by,
    },
    observed::FieldOwner,
    plan::target_view::{Replaced, SinceLastPipe, Target, UNKNOWN_MANAGER},
    stored::run_causes::{Began, Cause},
    support::time,
    version::{Rank, suffix::may_have_commit},
};

/// What somebody meant by writing an image.
pub(super) enum Meaning<'a> {
    /// Nobody meant to change the version. That is certain if the post-renderer's mark says so, or
    /// if the workload shows that Helm ran without the post-renderer.
    Accident { change: ForeignChange<'a>, is_certain: bool },
    /// A person went back.
    Rollback(ForeignChange<'a>),
    /// A person wants this version.
    Choice(ForeignChange<'a>),
    /// The image came with the workload, and says nothing about the version that anybody wants.
    NewWorkload,
    /// Only the source can tell a blocked version from a later hotfix, and it has not answered.
    Unknown,
}

/// Who has replaced a Release's image, and how.
pub(super) struct ForeignChange<'a> {
    pub(super) replaced: Replaced<'a>,
    pub(super) manager: &'a str,
    pub(super) method: Method,
}

/// How an image was changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// Helm, or another tool whose image Belay may replace.
    Tool,
    /// `kubectl apply` of a file in which nobody has changed the image.
    UnchangedFile,
    /// `kubectl apply` of `belay`'s output, whose image has been replaced since `belay` read it.
    Pipe,
    /// `kubectl rollout undo`.
    Undo,
    /// Any other write by a person, such as `kubectl set image`.
    Edit,
}

/// What the live image means. `None` if it is Belay's, or a pending Rollback is about to replace
/// it.
pub(super) fn interpret<'a>(target: &Target<'a>) -> Option<Meaning<'a>> {
    if target.history.has_pending_rollback() {
        return None;
    }
    interpret_image(target)
}

/// Whether it is certain that nobody has meant to write the live image.
pub(super) fn is_certain_accident(target: &Target<'_>) -> bool {
    matches!(interpret_image(target), Some(Meaning::Accident { is_certain: true, .. }))
}

fn interpret_image<'a>(target: &Target<'a>) -> Option<Meaning<'a>> {
    let Some(replaced) = target.replaced_by_other() else {
        return came_with_workload(target).then_some(Meaning::NewWorkload);
    };

    if let Some(release) = target.left_to_restore_by_helm()
        && let Some(activation) = last_activation(release)
    {
        let replaced = Replaced { release, activation, ..replaced };
        let change = ForeignChange { replaced, manager: BORROWER, method: Method::Tool };
        return Some(Meaning::Accident { change, is_certain: true });
    }

    let owners = target.other_owners();
    if let [owner] = owners[..]
        && owner.is_any_kubectl_apply()
        && target.compare_with_saved_file() == Some(SinceLastPipe::DigestAdded)
    {
        return Some(interpret_person(target, replaced, &owner.manager));
    }

    let is_wanted = target.why_image_is_wanted().is_some();
    if let [owner] = owners[..]
        && !is_wanted
        && let Some(method) = accidental_apply(target, owner)
    {
        let replaced = unrepaired_release(target, &replaced).unwrap_or(replaced);
        let change = ForeignChange { replaced, manager: &owner.manager, method };
        return Some(Meaning::Accident { change, is_certain: false });
    }

    // A server-side apply counts as a person's edit, with two exceptions. An accepted image stops
    // no updates. And a manifest that names the bare tag, which is the mutable tag without a
    // digest, says nothing about which digest anybody wants.
    let is_tool = |owner: &FieldOwner| {
        target.is_tool(owner) || (owner.is_kubectl_apply() && (is_wanted || target.runs_bare_tag()))
    };

    // If a person and a tool both own an image, the person's write counts. An image without an
    // owner counts as a person's too, unless it is the one that `belay` has let Helm write.
    Some(if let Some(person) = owners.iter().copied().find(|owner| !is_tool(owner)) {
        interpret_person(target, replaced, &person.manager)
    } else if let Some(tool) = owners.first() {
        interpret_tool(target, replaced, &tool.manager)
    } else if is_wanted {
        interpret_tool(target, replaced, BORROWER)
    } else {
        interpret_person(target, replaced, UNKNOWN_MANAGER)
    })
}

/// How `kubectl apply` has brought the live version back, if nobody meant it to.
fn accidental_apply(target: &Target<'_>, owner: &FieldOwner) -> Option<Method> {
    if !owner.is_any_kubectl_apply() || target.runs_bare_tag() {
        return None;
    }

    if target.is_begun_by_pipe() {
        return Some(Method::Pipe);
    }
    is_from_unchanged_file(target, &owner.manager).then_some(Method::UnchangedFile)
}

/// Whether the live version is the one that the file had in the last pipe, the one that kubectl
/// deployed last, or the one that Belay's first update replaced. The last two differ if another
/// tool has updated the workload before Belay.
///
/// A person who edits the file back to one of these versions looks the same, so Belay undoes that
/// edit too.
fn is_from_unchanged_file(target: &Target<'_>, manager: &str) -> bool {
    let in_file = [
        target.last_written_by(manager),
        target.replaced_by_first_update(manager).map(|(release, _)| release),
    ];
    // A person who applies the file over their own change of the image wants the file's version.
    let replaces_belays_version = target.last_active().is_some_and(|replaced| {
        let cause = last_activation(replaced).map(|run| Cause::from_run(replaced, run));
        cause.is_some_and(|cause| cause.began != Began::Other || cause.is_piped)
    });
    // In a pipe, Belay saves the file's images whether they are new or not.
    let is_as_in_last_pipe = target.compare_with_saved_file() == Some(SinceLastPipe::Unchanged);
    let has_run_from_file =
        in_file.into_iter().flatten().any(|release| target.history.is_active(release));
    replaces_belays_version && (is_as_in_last_pipe || has_run_from_file)
}

/// Whether the workload still has the image that it was created with, or had when Belay first saw
/// it.
fn came_with_workload(target: &Target<'_>) -> bool {
    let Some(active) = target.active else { return !target.has_history() };
    open_activation(active).is_some_and(|open| target.is_of_this_workload(open))
        && matches!(
            reason(active, "Active"),
            Some(ActiveReason::Baseline | ActiveReason::WrittenByOther)
        )
        && target.releases().all(|other| is_same(other, active) || !target.has_run_here(other))
}

/// What a deployment tool such as Helm meant. Only a guess is left if neither an earlier write by a
/// person nor the post-renderer's mark explains the image.
fn interpret_tool<'a>(
    target: &Target<'a>,
    replaced: Replaced<'a>,
    manager: &'a str,
) -> Meaning<'a> {
    let replaced = unrepaired_release(target, &replaced).unwrap_or(replaced);
    let replaced_rank = target.rank(replaced.release);
    let change = ForeignChange { replaced, manager, method: Method::Tool };
    let acceptance = target.why_image_is_wanted();
    // kubectl's server-side apply has the same name as a person's `rollout undo`.
    let is_accepted_in_pipe = acceptance.is_some() && is_kubectl(manager);
    if !is_accepted_in_pipe && repeats_a_persons_choice(target, &change.replaced) {
        return Meaning::Choice(change);
    }

    if let Some(acceptance) = acceptance {
        // A chart that moves to another repository brings its old tag along unasked, so a lower
        // version there is no rollback.
        let is_lower = acceptance == Began::Accepted
            && (target.live_version().rank.is_below(&replaced_rank)
                || is_at_earlier_commit(target, change.replaced.release));
        return if is_lower { Meaning::Rollback(change) } else { Meaning::Choice(change) };
    }
    if let Some(release) = target.kept_by_upgrade(change.replaced.release)
        && let Some(activation) = last_activation(release)
    {
        let replaced = Replaced { release, activation, ..change.replaced };
        return Meaning::Accident {
            change: ForeignChange { replaced, ..change },
            is_certain: true,
        };
    }

    guess(target, change, &replaced_rank)
}

/// Guesses a tool's intent from the versions alone, because no mark explains its write.
fn guess<'a>(target: &Target<'a>, change: ForeignChange<'a>, replaced_rank: &Rank) -> Meaning<'a> {
    // The post-renderer copies Belay's settings from the pod template to the workload's
    // annotations, and a Helm rollback would have brought those copies back. So if they are
    // missing, this was an upgrade without the post-renderer.
    let is_certain = target.workload.lacks_copied_settings;
    if target.runs_bare_tag() {
        return Meaning::Accident { change, is_certain };
    }

    let live = target.live_version();
    let is_back = ran_before(target) && live.rank.is_downgrade_from(replaced_rank);
    if is_back && takes_back_its_choice(target, change.replaced.release) {
        return Meaning::Choice(change);
    }
    if is_back && !is_certain && was_replaced_early(target, &change.replaced) {
        return Meaning::Rollback(change);
    }

    // Digests have no order, so the one that the mutable tag points to counts as the highest. Until
    // the source has answered, any digest may be that one.
    let may_be_current = target.versions().is_none_or(|versions| versions.get(&live.tag).is_some());
    let is_higher = live.rank.is_above(replaced_rank)
        || (live.rank.is_digest() && may_be_current)
        || (is_new_commit(target, change.manager) && !live.rank.is_below(replaced_rank));
    // A higher version stays, unless it is blocked. Only `--accept-image` overrides a block.
    if is_higher && !target.was_blocked_at_start() {
        return Meaning::Choice(change);
    }
    // A version that only lies within a block's range may be a hotfix that was published later,
    // which only the source can tell.
    if is_higher
        && target.versions().is_none()
        && target.blocks().all(|(_, block)| block.from.tag != live.tag)
    {
        return Meaning::Unknown;
    }
    Meaning::Accident { change, is_certain }
}

/// Whether a tool has written a commit that is new here, in the mode `manual`.
///
/// A commit without a Release may also be so old that Belay has deleted its Release, because some
/// jobs give Helm their first commit for ever. That is ruled out if Belay still has the Release of
/// what this tool wrote last.
fn is_new_commit(target: &Target<'_>, manager: &str) -> bool {
    let live = target.live_version().tag;
    // Once Belay has accepted the commit, it has a Release that only this write has begun.
    let had_release = ran_before(target) || target.choice_of(&live).is_some();
    target.settings.is_manual
        && may_have_commit(&live)
        && !had_release
        && target.last_written_by(manager).is_some()
}

/// Whether a tool returns from a version that only it ever wanted, as when an upgrade with a new
/// tag fails. That says nothing against the version.
fn takes_back_its_choice(target: &Target<'_>, left: &Release) -> bool {
    // It is a return only if the tool goes to the very Release that `left` had replaced.
    is_untried_choice(target, left) && previous_release(left) == target.active.map(name)
}

/// Whether a tool has only written again what a person had put in place of that Release.
fn repeats_a_persons_choice(target: &Target<'_>, replaced: &Replaced<'_>) -> bool {
    let Some(manager) = target.history.changed_by(replaced.release, replaced.activation) else {
        return false;
    };
    // Belay has stored only the manager's name, and not how it wrote.
    let uses_server_side_apply = false;
    let is_tool = target.deployment_tools().contains(&manager, uses_server_side_apply);

    // The person's write has begun a run of the Release that is active now. The bare tag is never
    // such a choice, because it names no digest.
    let Some(active) = target.active else { return false };
    !is_tool
        && !target.runs_bare_tag()
        && activations(active).iter().any(|run| {
            run.start_time.0 >= replaced.ended && written_by(active, run) == Some(manager.as_str())
        })
}

/// Whether every run of a Release was begun by Helm, and replaced before it had a verdict.
fn is_untried_choice(target: &Target<'_>, release: &Release) -> bool {
    activations(release).iter().all(|run| {
        let is_by_helm = written_by(release, run).is_some_and(is_helm)
            || target.history.began(release, run) == Began::Accepted;
        is_by_helm && verdict(run) == Some(Verdict::Superseded)
    })
}

/// The Release that an earlier accident replaced, if a tool has written again before the repair.
fn unrepaired_release<'a>(target: &Target<'a>, last: &Replaced<'a>) -> Option<Replaced<'a>> {
    // The last Release of the lineage is the one to which updates and rollbacks have led.
    let release = *target.lineage().last()?;
    let activation = last_activation(release)?;
    // A repair is still due if somebody else ended that Release's run on this workload, and a lower
    // version ran since. None is due for a Release that is blocked, or that only Helm ever wanted.
    let is_unrepaired = target.is_of_this_workload(activation)
        && target.history.changed_by(release, activation).is_some()
        && !is_untried_choice(target, release)
        && target.comes_before(last.release, release)
        && !target.is_blocked_in_group(release);
    is_unrepaired.then_some(Replaced { release, activation, ended: last.ended })
}

/// Whether the live image is a commit that was deployed before the Release that it has replaced.
fn is_at_earlier_commit(target: &Target<'_>, replaced: &Release) -> bool {
    ran_before(target)
        && target.active.is_some_and(|active| target.is_earlier_commit(active, replaced))
}

/// Whether the live image ran before the Release that it has replaced.
fn ran_before(target: &Target<'_>) -> bool {
    let mut runs = target.active.into_iter().flat_map(activations);
    let replaced = target.last_active().and_then(last_activation);
    runs.any(|run| {
        run.end_time.is_some() && Some(&run.start_time) <= replaced.map(|last| &last.start_time)
    })
}

/// Whether a Release was replaced soon after its update. People usually roll back then, so with
/// nothing else to go by, a later revert counts as an accident.
fn was_replaced_early(target: &Target<'_>, replaced: &Replaced<'_>) -> bool {
    first_healthy(target, replaced.release)
        .is_none_or(|since| replaced.ended < time::after(since, target.operator.revert_window))
}

/// When a Release first became healthy after its update. A return to it does not restart the clock.
fn first_healthy(target: &Target<'_>, release: &Release) -> Option<Timestamp> {
    let runs = activations(release);
    let update = runs
        .iter()
        .rposition(|run| target.history.began(release, run) == Began::Update)
        .unwrap_or_default();
    let first = runs.iter().skip(update).find(|run| verdict(run) == Some(Verdict::Healthy))?;
    match condition(release, "Healthy") {
        Some(healthy) if runs.last() == Some(first) => Some(healthy.last_transition_time.0),
        // An earlier run keeps no time of its verdict.
        _ => Some(time::after(first.start_time.0, target.settings.bake)),
    }
}

/// What a person meant by writing the image: a rollback if it is a step back, and otherwise a
/// choice.
fn interpret_person<'a>(
    target: &Target<'a>,
    replaced: Replaced<'a>,
    manager: &'a str,
) -> Meaning<'a> {
    let replaced_rank = target.rank(replaced.release);
    let live_rank = target.live_version().rank;
    // An image without a version counts as a step back only if it ran before.
    let is_back = live_rank.is_below(&replaced_rank)
        || is_at_earlier_commit(target, replaced.release)
        || (ran_before(target)
            && !target.runs_bare_tag()
            && live_rank.is_downgrade_from(&replaced_rank));

    // `kubectl rollout undo` also restores the annotations of the old ReplicaSet, so `release` then
    // names the Release of the live image. An edit of the image leaves that annotation alone. A
    // ReplicaSet from before Belay's first update has no `release` annotation, so an undo to it
    // removes the annotation. That proves an undo only if Belay wrote the replaced image, because
    // only then was there one.
    let may_have_lost_annotation =
        is_back && target.history.is_begun_by_belay(replaced.release, replaced.activation);
    let is_undo = target.active.is_some_and(|active| {
        // The last run is the one that this write has begun.
        let earlier_run = activations(active).iter().nth_back(1);
        let ran_before_belay = may_have_lost_annotation
            && earlier_run.is_some_and(|run| !target.history.is_begun_by_belay(active, run));
        match target.release_annotation() {
            Some(annotated) => annotated == name(active),
            None => ran_before_belay,
        }
    });

    let method = if is_undo { Method::Undo } else { Method::Edit };
    let change = ForeignChange { replaced, manager, method };
    if is_back { Meaning::Rollback(change) } else { Meaning::Choice(change) }
}
