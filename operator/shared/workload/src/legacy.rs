//! Reads the facts that Belay 0.7.0 and earlier have stored only in sentences.
//!
//! Later versions store each of these facts in a note or an annotation too, and callers look there
//! first. No other code may decide anything from the wording of Belay's own messages. The sentences
//! here are copies of what those versions wrote, so they never change.

use belay_api::{AnnotationPrefix, conditions::find, release::Activation, target::TargetStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The part of a message which says that the pod template has changed.
pub fn template_change(message: &str) -> Option<&str> {
    let start = message
        .find("the pod template has changed since")
        .or_else(|| message.find("Helm has changed the pod template since"))?;
    message.get(start..)?.split(';').next()
}

/// Whether a target reports an outage. Belay 0.6 stored some outages only here.
pub fn reports_outage(status: &TargetStatus) -> bool {
    message_of(&status.conditions, "Ready")
        .contains("too few pods have been available for over a minute")
}

/// Whether the message of a Release's `Available` blames a rollout that Belay did not begin.
pub fn was_in_foreign_rollout(message: &str) -> bool {
    message.contains("during a rollout that Belay did not begin")
}

/// Whether the message of `Progressing` is about a rollout that Belay did not begin.
pub fn is_foreign_rollout(message: &str) -> bool {
    message == "a rollout that Belay did not begin is under way"
}

/// Whether the message of `Progressing` is about the problem of a pod.
pub fn is_about_pod(message: &str) -> bool {
    message.starts_with("pod ")
}

/// Whether a target is stalled because RBAC has refused the operator's update.
pub fn reports_lack_of_permission(status: &TargetStatus) -> bool {
    message_of(&status.conditions, "Stalled")
        .starts_with("RBAC does not let the operator update the workload")
}

/// Whether a target is stalled because the proxy has refused the operator's password.
pub fn reports_refused_proxy_password(status: &TargetStatus) -> bool {
    message_of(&status.conditions, "Stalled").contains("the proxy has refused the password (407)")
}

/// Whether a policy's `RollbackBlocked` ends by itself.
pub fn policy_waits(conditions: &[Condition]) -> bool {
    message_of(conditions, "RollbackBlocked").contains("the policy waits until")
}

/// Whether a stall refuses a workload because its containers come from several repositories.
pub fn refuses_several_repositories(message: &str) -> bool {
    message.contains("the containers must be of one image repository")
}

/// Whether the operator with this prefix wrote a Release's `AnnotationsValid`, whose message always
/// starts with an annotation key.
pub fn is_about_prefix(conditions: &[Condition], prefix: &AnnotationPrefix) -> bool {
    message_of(conditions, "AnnotationsValid").starts_with(&format!("{prefix}/"))
}

/// The time at the end of the message of `SourceUnread`.
pub fn last_read<'m>(message: &'m str, repo: &str) -> Option<&'m str> {
    let (_, time) = message.rsplit_once(&format!("; {repo} was last read at "))?;
    Some(time)
}

/// The group that the message of a Release's `Active` names.
pub fn group_of_update(message: &str) -> Option<&str> {
    message.strip_prefix("updated with the group ")
}

/// What began a run, according to its `initiator`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Initiator {
    Update,
    FirstPin,
    Restore,
    Repair,
    Accepted,
    AcceptedRepository,
    Undone,
}

/// Reads the `initiator` of a run of the version `tag`. Returns `None` for a person, a policy or a
/// field manager.
pub fn initiator(run: &Activation, tag: &str) -> Option<Initiator> {
    Some(match run.initiator.as_deref()? {
        "helm (accepted)" => Initiator::Accepted,
        "helm (new repository)" => Initiator::AcceptedRepository,
        "helm (rollback)" => Initiator::Undone,
        "first pin" => Initiator::FirstPin,
        "restore" => Initiator::Restore,
        "repair" => Initiator::Repair,
        text if text.strip_prefix("GitHub ") == Some(tag) => Initiator::Update,
        text if text.strip_prefix("registry ") == Some(tag) => Initiator::Update,
        _ => return None,
    })
}

fn message_of<'c>(conditions: &'c [Condition], condition_type: &str) -> &'c str {
    find(conditions, condition_type).map_or("", |condition| &condition.message)
}
