//! What `kubectl release deploy` and the operator store about a version that a person chooses.
//!
//! The request is on the workloads, so only somebody who may change them can make one. The record
//! is on the Release, where `kubectl rollout undo` cannot bring an earlier state back.

mod request;

pub use self::request::{Acceptance, Answer, DeployRequest, Refusal, RefusalKind, TIME_TO_ANSWER};
pub use crate::order::{Chosen, OrdinaryRelease, OrdinaryTags};
