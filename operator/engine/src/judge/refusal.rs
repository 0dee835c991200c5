//! Finds out from Events that the API server refuses a pod. Only a Deployment's status says so.

use jiff::Timestamp;
use k8s_openapi::api::events::v1::Event;

use super::ReplicaFailure;

/// The reason of the Event, and of the condition `ReplicaFailure`.
pub(super) const FAILED_CREATE: &str = "FailedCreate";

impl ReplicaFailure {
    /// The API server's answer, if a controller's last attempt to create a pod has failed.
    /// `events` are those of the Job or the StatefulSet.
    pub fn from_events(events: &[Event]) -> Option<Self> {
        let is_created = |event: &Event| event.reason.as_deref() == Some("SuccessfulCreate");
        let attempts = events
            .iter()
            .filter(|event| is_created(event) || event.reason.as_deref() == Some(FAILED_CREATE));
        // If a success and a failure have the same time, the success counts as the later one.
        let event = attempts.max_by_key(|event| (last_seen(event), is_created(event)))?;
        if is_created(event) {
            return None;
        }

        let message = event.note.clone().unwrap_or_default();
        Some(Self { reason: FAILED_CREATE.to_owned(), message })
    }
}

/// When an event last happened. Kubernetes has three fields for that, and writers differ in which
/// they set.
fn last_seen(event: &Event) -> Option<Timestamp> {
    let repeated = event.series.as_ref().map(|series| series.last_observed_time.0);
    let first = event.event_time.as_ref().map(|time| time.0);
    let deprecated = event.deprecated_last_timestamp.as_ref().map(|time| time.0);
    repeated.or(first).max(deprecated)
}
