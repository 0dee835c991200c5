//! Predicts which version the operator starts next, after a person's change.
//!
//! A second set of rules would disagree with the operator sooner or later. So [`forecast`] makes
//! the change on a copy of the stored objects, and runs the operator's own plan on that copy until
//! an update begins. It assumes that each rollout succeeds.
//!
//! `operator` has the operator's settings, `source` stands in for GitHub and the registry,
//! `member` for the API server, and `rehearsal` for the controller and the clock.

mod alike;
mod change;
mod member;
mod operator;
mod rehearsal;
mod rest;
mod source;
mod stored;

use belay_api::target::{Gate, StalledReason};
use jiff::{Timestamp, Zoned};

use self::rehearsal::Rehearsal;
pub use self::{
    change::{Change, needs_own_allow},
    stored::{StoredMember, StoredTarget},
};
use crate::{settings::Settings, support::time::whole_second};

/// What the operator will do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    /// What must end first, in that order.
    pub delays: Vec<Delay>,
    pub next: Next,
}

/// A wait that does not change which version is next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Delay {
    Rollback,
    Rollout,
    /// `member` is `None` for the target's own hold.
    Hold {
        member: Option<String>,
    },
    Freeze,
    Window {
        opens: Zoned,
    },
}

/// What follows once the delays are over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    Update(Update),
    /// No version starts, but these wait. The best is first.
    Waiting(Vec<WaitingVersion>),
    /// No known version is an update.
    NewVersion,
    /// In the mode `manual`, only a version that somebody names.
    NamedVersion,
    Stalled {
        member: String,
        reason: StalledReason,
    },
    /// Why the operator changes nothing here.
    Observed(String),
    /// Why the stored objects do not tell.
    Unknown(String),
}

/// The update that begins first, on any member of the group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    pub version: String,
    /// Whether it begins with a migration.
    pub migrates: bool,
    /// Whether the operator has yet to find its image in the registry.
    pub needs_image: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingVersion {
    pub version: String,
    /// The member that holds it back.
    pub member: String,
    pub gate: Gate,
    pub message: String,
}

impl Forecast {
    pub fn unknown(why: impl Into<String>) -> Self {
        Self { delays: Vec::new(), next: Next::Unknown(why.into()) }
    }
}

/// Predicts what the operator does after `change`, for a target and its whole group.
pub fn forecast(stored: &StoredTarget, change: Change<'_>, now: Timestamp) -> Forecast {
    let stored = &stored.without_repetitions();
    let forecast = rehearse(stored, &stored.settings(), change, now);
    if let Err(why) = &stored.published
        && forecast != rehearse(stored, &stored.strictest_settings(), change, now)
    {
        return Forecast::unknown(format!("it depends on the operator's settings, and {why}"));
    }
    forecast
}

fn rehearse(
    stored: &StoredTarget,
    settings: &Settings,
    change: Change<'_>,
    now: Timestamp,
) -> Forecast {
    match Rehearsal::new(stored, settings, change, whole_second(now)) {
        Ok(rehearsal) => rehearsal.run(),
        Err(next) => Forecast { delays: Vec::new(), next },
    }
}
