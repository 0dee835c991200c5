//! Stage 2: chooses where the target goes next.

mod advance;
mod bare_tag;
mod baseline;
mod breaker;
mod changed_image;
mod failure;
mod foreign_rollout;
mod meaning;
mod pin;
mod restore;
mod rollback;
mod select;
mod upgrade_mark;

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{Release, Rollback};

pub(super) use self::{
    advance::{Cleared, concurrency_gate, gate_after_selection},
    failure::policy_steps,
    select::preview,
};
use self::{changed_image::ImageChange, meaning::Meaning};
use super::{
    Step,
    findings::{Findings, Stall, gitops_message},
    group, rebuild,
    rollout::Rollout,
    target::Target,
};
use crate::{history::name, selection::Candidate};

pub(super) enum Decision<'a> {
    Stay,
    /// One of Belay's own objects must change first.
    Write(Step),
    /// A lookup must answer first.
    Undecided,
    RollBack {
        rollback: &'a Rollback,
        to: &'a Release,
    },
    Apply(Known, &'a Release),
    Advance {
        /// The candidate that may start now.
        candidate: Option<Box<Cleared>>,
        /// The candidates that wait for an approval or a window. They are stored as Releases while they wait.
        waiting: Vec<Candidate>,
        /// The field manager of a `kubectl rollout undo`. The next update may force its apply against it.
        force_against: Option<&'a str>,
    },
}

/// Why Belay writes a version that has run already, and so passes no gate.
#[derive(Clone, Copy)]
pub(super) enum Known {
    Restore,
    Repair,
    FirstPin,
}

/// A rule either ends the stage with a decision, or passes a value on to the later rules.
type Rule<'a, T = ()> = ControlFlow<Decision<'a>, T>;

pub(super) fn decide<'a>(
    target: &Target<'a>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Decision<'a> {
    rules(target, rollout, findings).break_value().unwrap_or(Decision::Stay)
}

/// The most urgent rule comes first.
fn rules<'a>(target: &Target<'a>, rollout: &Rollout, findings: &mut Findings) -> Rule<'a> {
    write(upgrade_mark::follow(target, findings))?;
    let meaning = meaning::of(target);
    let change = changed_image::respond(target, meaning.as_ref(), findings)?;
    rollback::carry_out(target, rollout, findings)?;
    if change == ImageChange::Accepted {
        bare_tag::respond(target, findings)?;
    }
    failure::respond(target, findings)?;
    write(policy_steps(target).rollback)?;
    failure::report_failed_rollback(target, rollout, findings);
    write(group::follow_retreat(target, findings))?;
    write(group::take_over_block(target))?;

    let standing = match meaning {
        Some(Meaning::NewWorkload) => restore::standing(target),
        _ => None,
    };
    let may_move =
        baseline::record(target, standing.is_some(), findings)? && change != ImageChange::Contested;
    if let Some(standing) = standing {
        restore::respond(target, standing, findings)?;
    }
    if let (Some(Meaning::NewWorkload), Some(active)) = (&meaning, upgrade_mark::started_on(target))
    {
        return Break(Decision::Apply(Known::Restore, active));
    }
    if rebuild::is_pending(target, findings) {
        return Break(Decision::Undecided);
    }
    write(rebuild::record(target).or_else(|| rebuild::store_rejected(target, findings)))?;
    let gitops = target.gitops();
    if let Some(manager) = gitops {
        findings.stall(Stall::GitOpsOwnsImage, gitops_message(manager));
    }
    if let Some(active) = rebuild::to_repair(target).filter(|_| may_move && gitops.is_none()) {
        return Break(Decision::Apply(Known::Repair, active));
    }
    if !may_move || gitops.is_some() || !target.config.unread_gates.is_empty() {
        select::list_only(target, findings);
        return Continue(());
    }
    let force_against = match change {
        ImageChange::Undo { manager } => Some(manager),
        ImageChange::Accepted | ImageChange::Contested => None,
    };
    let (candidate, waiting) = advance::choose(target, rollout, findings).unwrap_or_default();
    Break(Decision::Advance { candidate: candidate.map(Box::new), waiting, force_against })
}

/// Ends the stage with the step, if there is one.
fn write<'a>(step: impl Into<Option<Step>>) -> Rule<'a> {
    step.into().map_or(Continue(()), |step| Break(Decision::Write(step)))
}

impl Decision<'_> {
    /// The names of the Releases to move to or to offer, which may not exist yet.
    pub(super) fn release_names(&self, target: &Target<'_>) -> Vec<String> {
        match self {
            Self::Stay | Self::Write(_) | Self::Undecided => Vec::new(),
            Self::RollBack { to, .. } | Self::Apply(_, to) => vec![name(to).to_owned()],
            Self::Advance { candidate, waiting, .. } => {
                let all = candidate.as_deref().map(Cleared::candidate).into_iter().chain(waiting);
                all.map(|one| target.release_name(&one.tag)).collect()
            }
        }
    }
}
