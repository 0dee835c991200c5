//! What the stage `decide` and each of its rules return.

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{Release, Rollback};

use super::advance::{Cleared, Updates};
use crate::{
    history::name,
    plan::{Step, deploy::Choice, target_view::Target},
};

/// Where the target goes next. `prepare` turns it into a write.
pub(in crate::plan) enum Decision<'a> {
    Stay,
    /// One of Belay's own objects must change first.
    Write(Step),
    /// A read in the background, such as one of the registry, must answer first.
    AwaitLookup,
    RollBack {
        rollback: &'a Rollback,
        to: &'a Release,
    },
    /// Write a version that has run already.
    Apply(Reapply, &'a Release),
    /// Accept the request of `deploy`, if the registry has its images.
    Accept(Box<Choice>),
    /// Go forward to a newer version, if one may start.
    Advance {
        updates: Updates,
        /// The field manager of a `kubectl rollout undo`. The next update may force its apply
        /// against it.
        force_against: Option<&'a str>,
    },
}

impl Decision<'_> {
    /// The names of the Releases to move to or to offer, which may not exist yet.
    pub(in crate::plan) fn release_names(&self, target: &Target<'_>) -> Vec<String> {
        match self {
            Self::Stay | Self::Write(_) | Self::AwaitLookup => Vec::new(),
            Self::RollBack { to, .. } | Self::Apply(_, to) => vec![name(to).to_owned()],
            Self::Accept(choice) => vec![target.release_name(&choice.candidate.tag)],
            Self::Advance { updates, .. } => {
                let cleared = updates.cleared.as_deref().map(Cleared::candidate);
                let candidates = cleared.into_iter().chain(&updates.waiting);
                candidates.map(|candidate| target.release_name(&candidate.tag)).collect()
            }
        }
    }
}

/// Why Belay writes a version that has run already. No gate applies to such a write.
#[derive(Clone, Copy)]
pub(in crate::plan) enum Reapply {
    /// The target goes to a version that it or its group ran earlier.
    Restore,
    /// The Release that ran last lost its image, and gets it back.
    Repair,
    /// The mutable tag gets the digest that the pods already run.
    FirstPin,
}

/// A rule either ends the stage with a decision, or passes a value on to the later rules. So a `?`
/// after a rule returns its decision, if it has made one.
pub(super) type Rule<'a, T = ()> = ControlFlow<Decision<'a>, T>;

/// Ends the stage with the step, if there is one.
pub(super) fn decide_to_write<'a>(step: impl Into<Option<Step>>) -> Rule<'a> {
    match step.into() {
        Some(step) => Break(Decision::Write(step)),
        None => Continue(()),
    }
}
