//! KEDA for a test's namespace: ScaledObjects, their HPAs, a metric that the test sets, and a log
//! of all changes.

mod log;
mod scaling;

pub use self::{
    log::{Change, Kind, Log},
    scaling::{
        FULL, MANAGER, SCALE_IN, Scaling, condition, is_frozen, is_observed, scale_down, settle,
    },
};
