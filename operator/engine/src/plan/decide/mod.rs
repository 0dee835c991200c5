//! Chooses where the target goes next.
//!
//! Several rules may apply at once, as when a rollout has failed and a newer version is published.
//! So the rules run in order of urgency, and the first one that makes a [`Decision`] ends the
//! stage.

mod advance;
mod bare_tag;
mod baseline;
mod changed_image;
mod decision;
mod denied;
mod foreign_rollout;
mod meaning;
mod pin;
mod refused_rollback;
mod request;
mod restore;
mod rollback_course;
mod select;
mod upgrade_mark;

use std::ops::ControlFlow::{Break, Continue};

pub(super) use self::{
    advance::{Cleared, check_concurrency},
    decision::{Decision, Reapply},
    select::preview,
};
use self::{
    baseline::ImageChanges,
    changed_image::ChangeOutcome,
    decision::{Rule, decide_to_write},
    meaning::Meaning,
};
use super::{
    Rollout,
    findings::{Findings, Stall, gitops_message},
    rollback::{self, failure},
    source::rebuild,
    target_view::Target,
};

pub(super) fn decide<'a>(
    target: &Target<'a>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Decision<'a> {
    apply_rules(target, rollout, findings).break_value().unwrap_or(Decision::Stay)
}

/// Applies the rules until one of them decides. The most urgent rule comes first.
fn apply_rules<'a>(target: &Target<'a>, rollout: &Rollout, findings: &mut Findings) -> Rule<'a> {
    // First come the changes that others have made or asked for.
    decide_to_write(upgrade_mark::maintain(target, findings))?;
    let meaning = meaning::interpret(target);
    let change = changed_image::respond(target, meaning.as_ref(), findings)?;
    if let Some(decision) = rollback_course::carry_out(target, rollout, findings) {
        return Break(decision);
    }

    // A bare tag is the mutable tag without a digest. Belay writes the digest that should run.
    if change == ChangeOutcome::Accepted {
        bare_tag::respond(target, findings)?;
    }

    // Then come failures, of this target or of another member of its group.
    decide_to_write(failure::respond(target, rollout, findings))?;
    decide_to_write(failure::policy_steps(target).rollback)?;
    failure::report_failed_rollback(target, rollout, findings);
    decide_to_write(rollback::follow_group(target, findings))?;
    decide_to_write(rollback::take_over_block(target))?;

    // A new workload gets a Release for its own version, and then the version that it should run.
    let to_restore = match meaning {
        Some(Meaning::NewWorkload) => restore::version_to_restore(target),
        _ => None,
    };
    let is_outdated = to_restore.is_some();
    let image_changes = baseline::record(target, is_outdated, findings)?;
    if let Some(release) = to_restore {
        restore::respond(target, release, findings)?;
    }
    // The post-renderer may have started a recreated workload on the right Release already. Belay
    // applies it all the same, because `helmGuard` protects only an image that Belay has written.
    if matches!(meaning, Some(Meaning::NewWorkload))
        && let Some(active) = upgrade_mark::release_to_take_ownership_of(target)
    {
        return Break(Decision::Apply(Reapply::Restore, active));
    }

    // A new digest of the mutable tag may only be a rebuild of a known image, and so no update.
    if rebuild::awaits_manifests(target, findings) {
        return Break(Decision::AwaitLookup);
    }
    decide_to_write(rebuild::record(target).or_else(|| rebuild::store_rejected(target, findings)))?;

    let gitops = target.gitops_owner();
    if let Some(manager) = gitops {
        findings.stall(Stall::GitOpsOwnsImage, gitops_message(manager));
    }
    let is_contested = change == ChangeOutcome::Contested || gitops.is_some();
    let may_move = image_changes == ImageChanges::MayStart && !is_contested;
    if may_move && let Some(active) = rebuild::release_to_repair(target) {
        return Break(Decision::Apply(Reapply::Repair, active));
    }
    if may_move && let Some(active) = upgrade_mark::release_to_take_back(target) {
        return Break(Decision::Apply(Reapply::Repair, active));
    }
    request::answer(target, is_contested, findings)?;

    // An invalid setting stops only updates, so it is checked after the rollbacks and repairs.
    if !may_move || !target.settings.gate_problems.is_empty() {
        select::list_candidates(target, findings);
        return Continue(());
    }

    let force_against = match change {
        ChangeOutcome::Undo { manager } => Some(manager),
        ChangeOutcome::Accepted | ChangeOutcome::Contested => None,
    };
    Break(Decision::Advance { updates: advance::choose(target, rollout, findings), force_against })
}
