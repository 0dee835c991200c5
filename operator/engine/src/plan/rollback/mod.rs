//! Takes a target back to an earlier Release.
//!
//! | module | its question | the stage that asks |
//! | --- | --- | --- |
//! | `way_back` | What must be stored now, so that a later Rollback can return here? | `record` |
//! | `failure`, `policy`, `group` | Does the target need an automatic Rollback? | `decide` |
//! | `crashing` | Which destination should be the last choice? | `decide` |
//! | `accident` | Where to, if an accident has replaced a failed version? | `decide` |
//! | `attempt` | Which images does an attempt write, and what follows if it fails? | `prepare` |
//!
//! `status` builds every write to a Rollback. Pipelines use `status` and `policy` too.
//!
//! How a Rollback goes on depends on what the other rules of `decide` find. So its steps are in
//! that stage, in `rollback_course` and `refused_rollback`.

mod accident;
pub(super) mod attempt;
pub(super) mod crashing;
pub(super) mod failure;
mod group;
pub(super) mod policy;
pub(super) mod status;
pub(super) mod way_back;

pub(super) use self::{
    accident::release_after_accident,
    group::{follow_group, has_group_left, take_over_block},
};
