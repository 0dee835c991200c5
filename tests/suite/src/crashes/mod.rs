//! Crashes: the operator is cut off after each of its writes, and
//! what it leaves behind is compared with a run that nothing disturbed. The fault matrix plays the same scenarios.

mod cuts;
mod ends;
mod enumerate;
mod faults;
mod plain;
mod report;
mod rules;
mod scenarios;
mod scene;
mod timeline;

pub use self::{
    enumerate::Enumeration,
    faults::fault_matrix,
    report::{Breach, Finding, Report},
    scenarios::{
        CHANGED, FIRST_SIGHT, KEDA_ROLL, KEDA_STUCK, KEDA_UNDONE, LATE_IMAGE, REWRITTEN, ROLL,
        ROLLBACK, STUCK, Scenario,
    },
};
