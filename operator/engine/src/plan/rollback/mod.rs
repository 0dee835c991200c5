//! Takes a target back to an earlier Release.
//!
//! | module | its question | the stage that asks |
//! | --- | --- | --- |
//! | `way_back` | What must be stored now, so that a later Rollback can return here? | `record` |
//! | `failure`, `policy`, `group` | Does the target need an automatic Rollback? | `decide` |
//! | `course` | Where does a Rollback go, what is its next step, and has it ended? | `decide` |
//! | `crashing` | Which destination should be the last choice? | `decide` |
//! | `refused` | What follows if the API server does not accept the write? | `decide` |
//! | `accident` | Where to, if an accident has replaced a failed version? | `decide` |
//! | `attempt` | Which images does an attempt write, and what follows if it fails? | `prepare` |
//!
//! `status` builds every write to a Rollback. Pipelines use `status` and `policy` too.

mod accident;
pub(super) mod attempt;
mod course;
mod crashing;
pub(super) mod failure;
mod group;
pub(super) mod policy;
mod refused;
pub(super) mod status;
pub(super) mod way_back;

pub(super) use self::{
    accident::release_after_accident,
    course::{Action, Questions, carry_out},
    group::{follow_group, has_group_left, take_over_block},
};
