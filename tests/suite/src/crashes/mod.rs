//! Crash tests: the operator crashes after each of its writes, and the resulting objects are
//! compared with those of an undisturbed run. The fault matrix plays the same scenarios.

pub mod crash_points;
mod enumerate;
mod faults;
mod final_objects;
pub mod normalize;
mod report;
pub mod rules;
mod scenarios;
mod scene;
pub mod timeline;

pub use self::{
    enumerate::Enumeration,
    faults::fault_matrix,
    report::{Breach, Finding, Report},
    scenarios::{
        CHANGED, DIGESTS, FIRST_SIGHT, KEDA_ROLL, KEDA_STUCK, KEDA_UNDONE, LATE_IMAGE, REWRITTEN,
        ROLL, ROLLBACK, STUCK, Scenario,
    },
};
