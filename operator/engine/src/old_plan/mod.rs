//! The decision of one pass: at most one step, the status that follows, and when to look again.
//!
//! [`plan`] is total: whatever was observed, it comes to a plan. A step carries the uid and
//! resourceVersion of what it was decided from, so that a world that has moved on refuses it and
//! the next pass decides anew. Every intent stands in an object before it is acted on: a Release
//! before its image, an attempt before its apply, a revert before it is answered. A crash anywhere
//! therefore leaves a state from which the same plan follows.

mod analysis;
mod apply;
mod backup;
mod baseline;
mod begin;
mod blocks;
mod cull;
mod failure;
mod fields;
mod foreign_image;
mod foreign_rollout;
mod foresee;
mod forward;
mod history;
mod objects;
mod pause;
mod pipeline;
mod planner;
mod pods;
mod policy;
mod record;
mod registry;
mod resolve;
mod rollback;
mod rollback_status;
mod running;
mod status;
mod verdict;

use std::ops::ControlFlow;

use jiff::{Timestamp, Unit};

use self::analysis::analysis_failure;
pub use self::{
    backup::{drop_saved_status, refuse_saved_status},
    foresee::foresee_rollback,
    pause::end_unfollowed_claim,
    pipeline::{foresee_pipeline_rollback, pipeline_label, plan_pipeline},
};
use crate::{
    observed::Observed,
    plan::{
        Demand, Foreseen, IntendedImage, Intent, Look, Notice, PauseIntent, Plan, Precondition,
        RecordKind, Slot, Step,
    },
    settings::Settings,
};

/// Whether the pass goes on to its next question.
type Flow = ControlFlow<()>;

/// Decides what to do about one target at `now`.
pub fn plan(observed: &Observed, settings: &Settings, now: Timestamp) -> Plan {
    begin::begin(observed, settings, whole_second(now))
}

/// Kubernetes keeps whole seconds: what is stored must compare equal to what was meant.
fn whole_second(now: Timestamp) -> Timestamp {
    let floor = jiff::TimestampRound::new().smallest(Unit::Second).mode(jiff::RoundMode::Floor);
    now.round(floor).unwrap_or(Timestamp::MIN)
}
