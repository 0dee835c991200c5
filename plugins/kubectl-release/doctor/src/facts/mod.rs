//! The checks of `doctor` and their findings.

mod check;
mod finding;
mod guard;
mod labels;
mod next_upgrade;
mod owners;
mod remedy;
mod target;
mod target_inputs;
mod upgrade;

pub use self::check::Check;
pub(crate) use self::{
    check::HELP,
    finding::{Finding, Level, NO_OBJECT},
    guard::Guards,
    target::check_target,
    target_inputs::TargetInputs,
    upgrade::{InstalledObject, ReportedWorkloads, Upgrade},
};
