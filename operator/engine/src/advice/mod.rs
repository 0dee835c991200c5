//! What Belay tells people about a target: why a version failed, and what to do next.
//!
//! `kubectl release` and the operator's notifications both give advice. If each worked it out by
//! itself, a chat message could advise what `status` warns against. So both use this module. The
//! plugin can read more than the operator, such as Helm's record of a release, and each passes in
//! what it knows.

mod explanation;
mod failure;
mod placeholders;
mod steps;

pub use self::{
    explanation::{Explanation, explain},
    failure::{failure, failure_sentence, remedy},
    placeholders::{Holder, JobName, Placeholders, PodName, in_namespace},
    steps::{Adviser, Retry, Steps, is_block, stuck_candidate},
};

/// The step to give when only a new version can help.
pub const PUBLISH: &str = "publish a release that corrects the cause";
/// The step to give in place of a rollback, if there is no Release to roll back to.
pub const NO_DESTINATION: &str =
    "no Release is left to go back to: publish a release that corrects the cause";

/// The step to give when the right one depends on something that could not be read.
/// [`Placeholders::fill`] puts the target's name in place of `{t}`.
pub(crate) const WHY: &str = "kubectl release why {t}";

/// Whether a step is a command that can be pasted. Any other step is a sentence.
pub fn is_command(step: &str) -> bool {
    step.starts_with("kubectl ") || step.starts_with("helm ")
}

/// The verb of a step that runs the plugin, such as `status` in `kubectl release status web`.
pub fn plugin_verb(step: &str) -> Option<&str> {
    step.strip_prefix("kubectl release ")?.split(' ').next()
}
