//! Repeatedly kills the real operator while many targets roll out with KEDA.
//!
//! Whenever the kills happen, no pause may remain, no Rollback may be lost or duplicated, no
//! unexpected image may run, and every release must get the correct verdict.

mod recorder;
mod run;
mod targets;

pub use self::run::{Outcome, Soak};
