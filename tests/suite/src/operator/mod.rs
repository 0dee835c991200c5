//! Runs the operator inside the test process against the real control plane, with helpers to wait
//! for its results.

mod bed;
mod policies;
mod running;
pub mod support;
mod views;

pub use self::{
    bed::{Bed, World},
    policies::migrating,
    running::{Running, Wiring},
    views::{active, condition, describe, reason},
};
