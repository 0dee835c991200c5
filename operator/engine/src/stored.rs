//! Sentences that are part of a stored format.
//!
//! Older plugins and operators recognise these sentences in a status, so they must keep their
//! wording. This version decides nothing from them: it stores each fact in a note or a field too,
//! and only [`crate::legacy`] reads what earlier versions have stored. One more such sentence is
//! public API, and so lives in `belay-api`: see `Activation::changed_by`.

use belay_api::AnnotationPrefix;

/// The message of a Release's `Healthy` during `spec.paused`.
pub const WORKLOAD_PAUSED: &str = "the workload is paused (spec.paused)";

/// Part of the message with which earlier versions of Belay stalled a target whose containers came
/// from several repositories.
pub const ONE_REPOSITORY: &str = "the containers must be of one image repository";

/// The part of the message of `SourceUnread` that comes before the time at its end.
pub fn last_read_clause(repo: &str) -> String {
    format!("; {repo} was last read at ")
}

// An initiator is the field of an activation that says who or what began it.

/// Initiator of an activation that Belay began for a GitHub release.
pub fn github_initiator(tag: &str) -> String {
    format!("GitHub {tag}")
}

/// Initiator of an activation that Belay began for a registry's tag.
pub fn registry_initiator(tag: &str) -> String {
    format!("registry {tag}")
}

/// Initiators of the activations that Belay began for other reasons than an update or a Rollback.
pub const FIRST_PIN: &str = "first pin";
pub const RESTORE: &str = "restore";
pub const REPAIR: &str = "repair";

/// Initiators of an activation whose image a person let in through the post-renderer.
pub const ACCEPTED: &str = "helm (accepted)";
pub const ACCEPTED_REPOSITORY: &str = "helm (new repository)";

/// Initiator of an activation that began when Helm undid the upgrade which had replaced its image.
pub const UNDONE: &str = "helm (rollback)";

/// Message of a Release's `Active`, if its update has passed the gates of a group.
pub fn updated_with(group: &str) -> String {
    format!("updated with the group {group}")
}

/// Message of `Progressing`.
pub const FOREIGN_ROLLOUT: &str = "a rollout that Belay did not begin is under way";

/// Begins the last part of a message about failing pods.
pub const TEMPLATE_CHANGED: &str = "the pod template has changed since";

/// Part of the message of a policy's `RollbackBlocked`, if that ends by itself.
pub const POLICY_WAITS: &str = "the policy waits until";

/// Describes an outage. Belay 0.6 and earlier have put it into a target's `Ready` during each one.
pub const UNAVAILABLE: &str = "too few pods have been available for over a minute";

/// The start of the message of `ApplyRefused`, if the operator lacks the permission.
pub const LACKS_PERMISSION: &str = "RBAC does not let the operator update the workload";

/// Part of the message of `SourceUnavailable`.
pub const PROXY_REFUSES_PASSWORD: &str = "the proxy has refused the password (407)";

const GROUP_PRINCIPAL: &str = "group ";

/// The `initiatedBy.principal` of an automatic Rollback that follows another member of the group.
pub fn group_principal(group: &str) -> String {
    format!("{GROUP_PRINCIPAL}{group}")
}

pub fn is_group_principal(principal: &str) -> bool {
    principal.starts_with(GROUP_PRINCIPAL)
}

/// Message of `AnnotationsValid=True`.
pub fn annotations_read(prefix: &AnnotationPrefix) -> String {
    format!("{prefix}/* was read")
}

#[cfg(test)]
mod tests {
    use belay_api::release::Activation;

    use super::*;

    #[test]
    fn stored_sentences_keep_their_released_wording() {
        let prefix = AnnotationPrefix::default();
        assert_eq!(WORKLOAD_PAUSED, "the workload is paused (spec.paused)");
        assert_eq!(ONE_REPOSITORY, "the containers must be of one image repository");
        assert_eq!(last_read_clause("acme/api"), "; acme/api was last read at ");
        assert_eq!(github_initiator("v2.0.1"), "GitHub v2.0.1");
        assert_eq!(registry_initiator("2.0.1"), "registry 2.0.1");
        assert_eq!([FIRST_PIN, RESTORE, REPAIR], ["first pin", "restore", "repair"]);
        assert_eq!(updated_with("shop"), "updated with the group shop");
        assert_eq!(FOREIGN_ROLLOUT, "a rollout that Belay did not begin is under way");
        assert_eq!(TEMPLATE_CHANGED, "the pod template has changed since");
        assert_eq!(POLICY_WAITS, "the policy waits until");
        assert_eq!(UNAVAILABLE, "too few pods have been available for over a minute");
        assert_eq!(group_principal("shop"), "group shop");
        assert_eq!(annotations_read(&prefix), "belay.dev/* was read");
        assert_eq!(Activation::changed_by_message("helm"), "ChangedBy:helm");
    }
}
