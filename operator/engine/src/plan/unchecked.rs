//! Holds back the first update of a Helm release that `belay` has not checked, and reports that.
//!
//! A group waits as a whole. Once one member was updated, the others would no longer wait.

use belay_api::{
    annotations::{AnnotationKey, Checked},
    target::{Gate, Note},
};

use super::{
    findings::{ClosedGate, Findings},
    target_view::Target,
};
use crate::{
    first_update::{FirstUpdate, Unchecked, is_updated},
    support::message::Message,
};

/// The member whose first update must wait, and why.
struct Wait<'t> {
    /// `None` if it is the target itself.
    member: Option<&'t str>,
    why: Unchecked,
}

fn find_wait<'t>(target: &'t Target<'_>) -> Option<Wait<'t>> {
    let prefix = &target.operator.prefix;
    let peers = target.peers.iter();
    let members = [(None, target.workload, &*target.settings)].into_iter().chain(
        peers.filter_map(|peer| Some((Some(peer.name), &peer.observed.workload, peer.settings?))),
    );
    if !members.clone().any(|(_, workload, _)| workload.is_from_helm()) {
        return None;
    }

    let has_migrator = members.clone().any(|(_, _, settings)| settings.migrator.is_some());
    let is_updated = target.peers.iter().any(|peer| peer.summary.is_updated)
        || is_updated(target.workload, target.releases(), prefix);

    members.into_iter().find_map(|(member, workload, settings)| {
        let checked = workload.annotation(prefix, AnnotationKey::Checked);
        let first_update = FirstUpdate {
            is_from_helm: workload.is_from_helm(),
            is_updated,
            checked: checked.map(Checked::from_annotation),
            has_migrator,
            has_no_post_renderer: settings.has_no_post_renderer,
        };
        Some(Wait { member, why: first_update.why_it_waits()? })
    })
}

fn describe_wait(target: &Target<'_>) -> Option<Message> {
    let Wait { member, why } = find_wait(target)?;
    let cause = match member {
        Some(member) => format!("for {member} of its group, {}", why.cause()),
        None => why.cause().to_owned(),
    };
    Some(Message::with_advice(cause, why.advice(&target.operator.prefix)))
}

/// The gate of an update or a first pin that is due, if it must wait.
pub(super) fn gate(target: &Target<'_>, findings: &mut Findings) -> Option<ClosedGate> {
    let message = describe_wait(target)?;
    let closed = ClosedGate::new(Gate::NotChecked, message.to_string());
    findings.note(Note::NotChecked, message);
    Some(closed)
}

/// Keeps the note while the cause lasts, even if no version is at the gate for a while, as during a
/// hold. A chat would otherwise hear of it again.
pub(super) fn keep_note(target: &Target<'_>, findings: &mut Findings) {
    if target.stored_conditions.note(Note::NotChecked).is_some()
        && let Some(message) = describe_wait(target)
    {
        findings.note(Note::NotChecked, message);
    }
}
