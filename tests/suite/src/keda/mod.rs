//! KEDA for a test's namespace: ScaledObjects, their HPAs, a metric that the test sets, and a log
//! of all changes.

mod scaling;

pub use belay_testkit::keda::{Change, Kind, Log, SCALE_IN};

pub use self::scaling::{
    FULL, MANAGER, Scaling, condition, is_frozen, is_observed, scale_down, settle,
};
