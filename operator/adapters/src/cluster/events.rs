//! Publishes Kubernetes events.

use std::time::Duration;

use belay_api::{limits, names::Signature};
use belay_engine::{observed::WorkloadFacts, plan::PlannedEvent};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Client,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use tokio::sync::mpsc;

/// The API server's limit for an event's note, in bytes.
const MAX_NOTE: usize = 1024;
/// The API server's limit for an event's reason.
const MAX_REASON: usize = 128;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How many batches may wait while the API server is slow.
const QUEUE_LENGTH: usize = 4096;

/// Publishes events in the background and in order, so that no rollback waits for one. An event
/// that cannot be published is logged and dropped, because the same information is in an object's
/// status.
pub struct Events(mpsc::Sender<Batch>);

/// The events of one reconcile, and the object that they are about.
struct Batch {
    regarding: ObjectReference,
    events: Vec<PlannedEvent>,
}

impl Events {
    /// Returns the queue, and a future that publishes its events until the queue is dropped.
    /// `instance` identifies the operator in each event.
    pub fn new(
        client: Client,
        controller: &str,
        instance: &str,
    ) -> (Self, impl Future<Output = ()> + use<>) {
        let reporter =
            Reporter { controller: controller.to_owned(), instance: Some(instance.to_owned()) };
        let recorder = Recorder::new(client, reporter);
        let (sender, mut queue) = mpsc::channel(QUEUE_LENGTH);

        let publisher = async move {
            while let Some(Batch { regarding, events }) = queue.recv().await {
                for planned in &events {
                    publish(&recorder, &regarding, planned).await;
                }
            }
        };
        (Self(sender), publisher)
    }

    /// Queues events without waiting. An event that repeats within six minutes raises the count of
    /// the first.
    pub fn queue(&self, regarding: ObjectReference, events: Vec<PlannedEvent>) {
        if events.is_empty() {
            return;
        }

        if let Err(error) = self.0.try_send(Batch { regarding, events }) {
            let Batch { regarding, events } = error.into_inner();
            for planned in &events {
                log_dropped_event(&regarding, planned, "too many events are waiting");
            }
        }
    }
}

/// Returns the reference to a workload that its events carry.
pub fn workload_reference(namespace: &str, workload: &WorkloadFacts) -> ObjectReference {
    ObjectReference {
        api_version: Some(workload.api_version.clone()),
        kind: Some(workload.kind.clone()),
        name: Some(workload.name.clone()),
        namespace: Some(namespace.to_owned()),
        uid: Some(workload.uid.clone()),
        ..ObjectReference::default()
    }
}

async fn publish(recorder: &Recorder, regarding: &ObjectReference, planned: &PlannedEvent) {
    let event = to_event(planned);
    let published = recorder.publish(&event, regarding);
    let cause = match tokio::time::timeout(REQUEST_TIMEOUT, published).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {} s", REQUEST_TIMEOUT.as_secs()),
    };
    log_dropped_event(regarding, planned, &cause);
}

fn log_dropped_event(regarding: &ObjectReference, planned: &PlannedEvent, cause: &str) {
    tracing::warn!(
        namespace = regarding.namespace,
        kind = regarding.kind,
        name = regarding.name,
        reason = planned.reason,
        why = cause,
        "an event was not sent"
    );
}

fn to_event(planned: &PlannedEvent) -> Event {
    // The recorder merges events that have the same action, and keeps the first one's note. A hash
    // of the message in the action keeps different messages apart. A Release's `Signature` serves
    // as that hash.
    let no_revisions = [];
    let message_hash = Signature::of(&planned.message, no_revisions);

    Event {
        type_: if planned.is_warning { EventType::Warning } else { EventType::Normal },
        reason: limits::clip(&planned.reason, MAX_REASON),
        note: Some(clip_bytes(&planned.message, MAX_NOTE)),
        action: format!("Report-{}", message_hash.as_str()),
        secondary: None,
    }
}

/// Truncates `text` to `limit` bytes. [`limits::clip`] counts characters.
fn clip_bytes(text: &str, limit: usize) -> String {
    let mut clipped = limits::clip(text, limit);
    while clipped.len() > limit {
        let chars = clipped.chars().count();
        clipped = limits::clip(&clipped, chars - 1);
    }
    clipped
}

#[cfg(test)]
mod tests {
    use belay_api::target::EventReason;
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::cluster::fake::{Scripted, Server};

    fn notice(message: &str) -> PlannedEvent {
        PlannedEvent::new(EventReason::Failed, message)
    }

    fn workload() -> WorkloadFacts {
        let metadata = json!({ "name": "web", "namespace": "shop", "uid": "u-1" });
        let deployment = serde_json::from_value(json!({ "metadata": metadata })).unwrap();
        WorkloadFacts::from_object(&deployment, "belay.dev/release")
    }

    async fn send(server: &Server, notices: Vec<PlannedEvent>) {
        let (events, publish) = Events::new(server.client(), "belay-operator", "pod-1");
        events.queue(workload_reference("shop", &workload()), notices);
        drop(events);
        publish.await;
    }

    #[tokio::test]
    async fn a_repeated_notice_is_counted_and_a_new_message_creates_an_event() {
        let event = json!({ "metadata": { "name": "web.1" } });
        let server = Server::answering(vec![Scripted::ok(&event); 3]);
        send(&server, vec![notice("v2 failed"), notice("v2 failed"), notice("v3 failed")]).await;

        let asked = server.requests();
        let verbs: Vec<_> =
            asked.iter().filter_map(|request| request.line.split(' ').next()).collect();
        assert_eq!(verbs, ["POST", "PATCH", "POST"]);
        let first = &asked[0].body;
        let actual = json!([
            first["type"],
            first["reason"],
            first["note"],
            first["reportingController"],
            first["reportingInstance"],
            first["regarding"]["uid"],
        ]);
        let expected = json!(["Warning", "Failed", "v2 failed", "belay-operator", "pod-1", "u-1"]);
        assert_eq!(actual, expected);
        assert_eq!(asked[1].body["series"]["count"], 2);
        assert_eq!(asked[2].body["note"], "v3 failed");
    }

    #[rstest]
    #[case::refused(Scripted::refusal(403, "Forbidden", "no", json!({})))]
    #[case::never_answered(Scripted::Silence)]
    #[tokio::test(start_paused = true)]
    async fn an_event_that_fails_does_not_block_the_next(#[case] first: Scripted) {
        let server = Server::answering([first, Scripted::ok(&json!({ "metadata": {} }))]);
        send(&server, vec![notice("one"), notice("two")]).await;
        assert_eq!(server.lines().len(), 2);
    }

    #[rstest]
    #[case("short", 1024, "short")]
    #[case("äöü", 6, "äöü")]
    #[case("äöüß", 6, "ä…")]
    #[case("ä", 1, "")]
    fn a_text_is_clipped_to_bytes(#[case] text: &str, #[case] limit: usize, #[case] to: &str) {
        assert_eq!(clip_bytes(text, limit), to);
    }
}
