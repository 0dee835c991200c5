//! What Belay tells people about a target: why a version failed, and what to do next.
//!
//! `kubectl release` and the operator's notifications both give advice. If each worked it out by
//! itself, a chat message could advise what `status` warns against. So both use this module. The
//! plugin can read more than the operator, such as Helm's record of a release, and each passes in
//! what it knows.

mod explanation;
mod failure;
mod own_chart;
mod placeholders;
mod pods;
mod steps;
mod suggestion;

use belay_api::NextStep;

pub use self::{
    explanation::{Explanation, explain},
    failure::{UNDO_CHANGE, advice_for_change, failure, failure_sentence, last_problem, remedy},
    own_chart::{
        CHART, OwnValues, RESTORE_ROLES, VALUES_FILE, upgrade_command, upgrade_command_with_file,
    },
    placeholders::{Holder, JobName, Placeholders, PodName, in_namespace},
    pods::step_for_pods,
    steps::{Adviser, Retry, Steps, is_block, stuck_candidate},
    suggestion::{ShownStep, Suggestion},
};

/// The step to give when only a new version can help.
pub const PUBLISH: NextStep = NextStep::Publish("publish a release that corrects the cause");
/// The same while the breaker is open.
pub const PUBLISH_AND_ALLOW: NextStep = NextStep::Publish(
    "publish a release that corrects the cause; after two rollbacks within 24 hours, it will wait \
     until a person allows it with `resume --allow`",
);
/// The same in the mode `manual`, where publishing deploys nothing.
const DEPLOY_A_FIX: NextStep = NextStep::Publish(
    "push an image that corrects the cause, and name it with `kubectl release deploy`",
);
/// The step to give in place of a rollback, if there is no Release to roll back to.
pub const NO_DESTINATION: NextStep = NextStep::Publish(
    "no Release is left to go back to: publish a release that corrects the cause",
);

/// What is said of a CronJob's version in place of "is healthy".
pub const IN_PLACE_FOR_NEXT_JOB: &str = "is in place; the next Job runs it";

/// The advice after `kubectl apply` has brought an old image back.
pub const AFTER_KUBECTL_APPLY: &str = "to avoid the extra rollout, pipe the file through the \
    post-renderer; to go back on purpose, use `kubectl release rollback`";
/// The same after Helm has done that although it had the post-renderer.
pub(crate) const AFTER_HELM_WITH_BELAY: &str =
    "to go back on purpose, use `kubectl release rollback` instead of Helm";
/// The same if the file did go through `belay`, and an update landed before kubectl had written it.
pub const AFTER_RACE_IN_PIPE: &str = "the post-renderer had read that image before it changed; to \
    go back on purpose, use `kubectl release rollback`";
