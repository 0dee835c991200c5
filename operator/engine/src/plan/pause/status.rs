//! Shows pauses in the ReleaseTarget's status.

use belay_api::target::{EventReason, Note, PauseStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    claim::{self, Write},
    note_with_event,
};
use crate::plan::{findings::Findings, target::Target};

/// This target's claim, preferably the one on the requested ScaledObject.
pub(crate) fn status(target: &Target<'_>, keep_stored: bool) -> Option<PauseStatus> {
    let ours = target.observed.claims.iter().filter(|facts| claim::is_ours(target, facts));
    let requested = target.config.scaled_object.as_ref();
    let Some(facts) = ours.min_by_key(|facts| Some(&facts.scaled_object) != requested) else {
        return target.stored.filter(|_| keep_stored)?.pause.clone();
    };
    Some(PauseStatus {
        scaled_object: facts.scaled_object.clone(),
        mode: facts.mode?.into(),
        release: facts.claim.as_ref()?.release.clone(),
        expires: Time(facts.expires?),
    })
}

/// Reports expired claims on the target, because KEDA's conditions look as during any other pause.
pub(crate) fn report_overdue(target: &Target<'_>, findings: &mut Findings) {
    let mut overdue = Vec::new();
    for facts in &target.observed.claims {
        let Some(expires) = facts.expires else { continue };
        let name = &facts.scaled_object;
        let refused = |write, verb: &str| {
            let (answer, _) = claim::refusal(target.observed, name, write, target.now)?;
            Some(format!("it cannot be {verb}: {answer}"))
        };
        let cause = refused(Write::Drop, "dropped").or_else(|| refused(Write::Claim, "renewed"));
        if expires <= target.now {
            let cause = cause.as_deref().unwrap_or("it is still there");
            overdue.push(format!(
                "the pause of the ScaledObject {name} ended at {expires}, and {cause}"
            ));
        } else if cause.is_some() {
            findings.wake(expires);
        }
    }
    if !overdue.is_empty() {
        let message = overdue.join("; ");
        note_with_event(target, Note::PauseOverdue, EventReason::PauseOverdue, &message, findings);
    }
}
