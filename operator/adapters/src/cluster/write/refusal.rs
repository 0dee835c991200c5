//! Tells the failed writes that the plan must know about from those that are simply retried.
//!
//! If an admission webhook denies an image, or Helm owns the field, the same write would fail
//! again. The next plan therefore gets the reason, and can report it or act on it.

use std::collections::BTreeSet;

use belay_api::limits;
use belay_engine::observed::RefusalCause;
use belay_ownership::conflict::{FIELD_MANAGER_CONFLICT, ReportedConflict};
use kube::core::Status;

use crate::cluster::{ErrorClass, RequestError, send::causes};

/// The length to which a message from the API server is truncated.
pub(super) const MAX_MESSAGE: usize = 2500;

/// Turns a field conflict or a denial into a [`RefusalCause`]. Other errors stay errors.
pub(super) fn into_refusal(error: RequestError) -> Result<RefusalCause, RequestError> {
    let Some(status) = error.status() else { return Err(error) };

    let managers = conflicting_managers(status);
    if !managers.is_empty() {
        return Ok(RefusalCause::Conflict { managers });
    }
    if matches!(error.class(), ErrorClass::Denied | ErrorClass::Invalid) {
        return Ok(RefusalCause::Denied { message: limits::clip(&status.message, MAX_MESSAGE) });
    }
    Err(error)
}

/// Returns the managers that an unforced apply conflicts with. A stale resourceVersion gives none.
fn conflicting_managers(status: &Status) -> Vec<String> {
    let mut managers = BTreeSet::new();
    for cause in causes(status).iter().filter(|cause| cause.reason == FIELD_MANAGER_CONFLICT) {
        let manager = match ReportedConflict::of_cause(&cause.reason, &cause.message, &cause.field)
        {
            Some(conflict) => conflict.manager,
            // The message has an unknown format, so treat it as a manager that is not ours.
            None => limits::clip(&cause.message, MAX_MESSAGE),
        };
        managers.insert(manager);
    }
    managers.into_iter().collect()
}
