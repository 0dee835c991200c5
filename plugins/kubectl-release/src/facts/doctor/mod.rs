//! The checks of `doctor` and their findings.

mod check;
mod finding;
mod guard;
mod labels;
mod owners;
mod remedy;
mod target;
mod target_inputs;
mod upgrade;

pub use self::{
    check::{Check, HELP, UnknownCheck},
    finding::{Finding, Level},
    guard::{Guard, Guards},
    target::check_target,
    target_inputs::TargetInputs,
    upgrade::{InstalledObject, ReportedWorkloads, Upgrade},
};
