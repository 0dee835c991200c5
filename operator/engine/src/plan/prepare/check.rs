//! What the checks of the stage `prepare` return.

use std::ops::ControlFlow;

use crate::plan::StageOutcome;

/// A check either ends the stage, or passes a value on to the later checks. So a `?` after a check
/// returns the outcome of the stage, if the check has ended it.
pub(super) type Check<T = ()> = ControlFlow<StageOutcome, T>;
