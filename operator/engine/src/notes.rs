//! Reads the facts that the operator has stored as notes.
//!
//! A reason must stay the same for alerts, and a message is for people. So if a program needs to
//! know more than the reason, the operator adds a note.

use belay_api::{
    NamedValue as _,
    conditions::{find, find_true},
    target::{CandidateStatus, Gate, Note, TargetStatus},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::stored::template_change;

pub fn has_note(conditions: &[Condition], note: Note) -> bool {
    find_true(conditions, note.as_str()).is_some()
}

/// The sentence which says that the pod template has changed, from the conditions of a target, a
/// failed Release or a failed Rollback.
pub fn template_change(conditions: &[Condition]) -> Option<&str> {
    if let Some(note) = find_true(conditions, Note::TemplateChanged.as_str()) {
        return Some(&note.message);
    }

    // A stored failure may lack the note, and have the sentence only in its message.
    let summary = find(conditions, "Ready").or_else(|| find(conditions, "Succeeded"))?;
    template_change::find_in(&summary.message)
}

/// Whether a target is stalled because RBAC has refused the operator's update.
pub fn lacks_permission(status: &TargetStatus) -> bool {
    has_note(&status.conditions, Note::PermissionMissing)
}

/// Whether RBAC or one of Belay's own rules refuses the update. Any other refusal comes from
/// somebody else's admission policy or webhook, and may be about the image.
pub fn is_refused_by_rbac_or_belay(status: &TargetStatus) -> bool {
    lacks_permission(status) || has_note(&status.conditions, Note::RefusedByBelay)
}

/// The note `TagMoved`, if it is about the running image. A candidate whose tag has moved gets the
/// same note, and a gate besides.
pub fn running_tag_moved(status: &TargetStatus) -> Option<&Condition> {
    let mut gates = status.candidates.iter().map(CandidateStatus::known_gate);
    if gates.any(|gate| gate == Some(Gate::TagMoved)) {
        return None;
    }
    find(&status.conditions, Note::TagMoved.as_str())
}

/// Whether a target is stalled because the proxy has refused the operator's password.
pub fn proxy_refuses_password(status: &TargetStatus) -> bool {
    has_note(&status.conditions, Note::ProxyRefusesPassword)
}

/// Whether a policy with these conditions is blocked only until a time.
pub fn policy_waits(conditions: &[Condition]) -> bool {
    has_note(conditions, Note::PolicyWaits)
}

/// Whether the operator waits for a rollout that it did not begin.
pub fn has_foreign_rollout(status: &TargetStatus) -> bool {
    has_note(&status.conditions, Note::ForeignRollout)
}
