//! Tells from their Leases whether other installations are running.

use std::{
    collections::BTreeMap,
    error::Error as _,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use belay_api::names::is_dns1123_subdomain;
use belay_clock::Clock;
use k8s_openapi::{api::coordination::v1::Lease, jiff::Timestamp};
use kube::Client;

use super::fields::{duration, holder};
use crate::cluster::send::{ApiSender, REQUEST_TIMEOUT};

/// The duration of a Lease without `leaseDurationSeconds`. Kubernetes' own components use the same.
const DEFAULT_DURATION: Duration = Duration::from_secs(15);

/// The state of another installation's Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseState {
    /// The Lease has a holder and changed recently.
    Held {
        /// The time until it expires, unless it is renewed.
        expires_in: Duration,
    },
    /// The Lease is missing, has no holder, or was seen unchanged for its whole duration.
    NotHeld,
    /// The Lease could not be read, so it counts as held.
    Unknown {
        /// A message for users.
        message: String,
    },
}

impl LeaseState {
    /// Whether the installation may still be running.
    pub fn is_held(&self) -> bool {
        !matches!(self, Self::NotHeld)
    }
}

/// Observes the Leases of other installations. Their timestamps come from other clocks and are
/// never compared with ours. A Lease expires once it has been unchanged for its whole duration on
/// our monotonic clock.
#[derive(Debug, Clone)]
pub struct LeaseObserver {
    sender: ApiSender,
    observations: Arc<Mutex<BTreeMap<String, Observation>>>,
    min_duration: Duration,
}

/// The fields of a Lease that are compared between reads.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LeaseSnapshot {
    uid: String,
    resource_version: String,
    renewed: Option<Timestamp>,
    duration: Duration,
}

/// What a Lease looked like at the last read, and since when it has looked like that.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Observation {
    snapshot: LeaseSnapshot,
    since: Instant,
}

impl LeaseObserver {
    pub fn new(client: Client) -> Self {
        let sender = ApiSender::new(client, Clock::system(), REQUEST_TIMEOUT);
        Self { sender, observations: Arc::default(), min_duration: Duration::ZERO }
    }

    /// Makes a Lease expire only after it has been unchanged for at least `min_duration`, even if
    /// its own duration is shorter.
    #[must_use]
    pub fn with_min_duration(self, min_duration: Duration) -> Self {
        Self { min_duration, ..self }
    }

    /// Reads the Lease of `instance`, which has the form `NAMESPACE/NAME`.
    pub async fn read_state(&self, instance: &str) -> LeaseState {
        let Some((namespace, name)) = instance.split_once('/') else { return LeaseState::NotHeld };
        // No Lease can have an invalid name.
        if !is_dns1123_subdomain(namespace) || !is_dns1123_subdomain(name) {
            return LeaseState::NotHeld;
        }

        match self.sender.get_opt::<Lease>(namespace, name).await {
            Ok(lease) => self.observe(instance, lease.as_ref(), Instant::now()),
            Err(error) => {
                let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
                LeaseState::Unknown { message: format!("{error}{cause}") }
            }
        }
    }

    /// Compares a Lease that was read at `now` with the previous read.
    fn observe(&self, instance: &str, lease: Option<&Lease>, now: Instant) -> LeaseState {
        let mut observations = self.observations.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(lease) = lease.filter(|lease| holder(lease).is_some()) else {
            observations.remove(instance);
            return LeaseState::NotHeld;
        };

        let fresh = Observation { snapshot: LeaseSnapshot::new(lease), since: now };
        let last = observations.entry(instance.to_owned()).or_insert_with(|| fresh.clone());
        if last.snapshot != fresh.snapshot {
            *last = fresh;
        }

        let unchanged_for = now.saturating_duration_since(last.since);
        let duration = last.snapshot.duration.max(self.min_duration);
        match duration.checked_sub(unchanged_for) {
            Some(expires_in) if !expires_in.is_zero() => LeaseState::Held { expires_in },
            _ => LeaseState::NotHeld,
        }
    }
}

impl LeaseSnapshot {
    fn new(lease: &Lease) -> Self {
        let metadata = &lease.metadata;
        let renew_time = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref());
        Self {
            uid: metadata.uid.clone().unwrap_or_default(),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
            renewed: renew_time.map(|time| time.0),
            duration: duration(lease).unwrap_or(DEFAULT_DURATION),
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::fake::{Scripted, Server};

    fn lease(spec: &Value) -> Lease {
        let metadata = json!({ "uid": "l-1", "resourceVersion": "1" });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    fn held(renewed: &str) -> Lease {
        lease(&json!({
            "holderIdentity": "pod", "leaseDurationSeconds": 30,
            "renewTime": format!("2026-03-01T{renewed}.000000Z"),
        }))
    }

    fn wait(seconds: u64) -> LeaseState {
        LeaseState::Held { expires_in: Duration::from_secs(seconds) }
    }

    #[tokio::test]
    async fn a_lease_expires_once_it_was_seen_unchanged_for_its_duration() {
        let leases = LeaseObserver::new(Server::default().client());
        let start = Instant::now();
        let observe = |lease: Option<&Lease>, seconds| {
            leases.observe("a/b", lease, start + Duration::from_secs(seconds))
        };

        // The age of `renewTime` does not matter, because it comes from another clock.
        assert_eq!(observe(Some(&held("00:00:00")), 0), wait(30));
        assert_eq!(observe(Some(&held("00:00:00")), 29), wait(1));
        assert_eq!(observe(Some(&held("00:00:10")), 29), wait(30), "it was renewed");
        assert_eq!(observe(Some(&held("00:00:10")), 58), wait(1));
        assert_eq!(observe(Some(&held("00:00:10")), 59), LeaseState::NotHeld);
        assert_eq!(observe(Some(&held("00:00:10")), 90), LeaseState::NotHeld);
        assert_eq!(observe(Some(&held("00:00:20")), 91), wait(30), "its holder has come back");
        assert_eq!(observe(None, 92), LeaseState::NotHeld);
        assert_eq!(observe(Some(&held("00:00:20")), 93), wait(30), "another one of the name");

        let patient = leases.with_min_duration(Duration::from_mins(5));
        assert_eq!(patient.observe("a/c", Some(&held("00:00:00")), start), wait(300));
    }

    #[rstest]
    #[case::no_holder(json!({ "leaseDurationSeconds": 30 }), LeaseState::NotHeld)]
    #[case::released(json!({ "holderIdentity": "" }), LeaseState::NotHeld)]
    #[case::no_duration(json!({ "holderIdentity": "pod" }), wait(15))]
    #[case::zero_duration(
        json!({ "holderIdentity": "pod", "leaseDurationSeconds": 0 }), LeaseState::NotHeld
    )]
    #[case::no_spec(Value::Null, LeaseState::NotHeld)]
    #[tokio::test]
    async fn a_lease_is_held_if_it_has_a_holder_and_a_duration(
        #[case] spec: Value,
        #[case] expected: LeaseState,
    ) {
        let leases = LeaseObserver::new(Server::default().client());
        assert_eq!(leases.observe("a/b", Some(&lease(&spec)), Instant::now()), expected);
    }

    #[tokio::test]
    async fn any_change_of_a_lease_counts_as_a_renewal() {
        let leases = LeaseObserver::new(Server::default().client());
        let start = Instant::now();
        let mut lease = held("00:00:00");
        leases.observe("a/b", Some(&lease), start);
        lease.metadata.resource_version = Some("2".to_owned());
        let later = start + Duration::from_secs(29);
        assert_eq!(leases.observe("a/b", Some(&lease), later), wait(30));
    }

    #[tokio::test]
    async fn a_lease_that_cannot_be_read_counts_as_held() {
        let forbidden = Scripted::refusal(403, "Forbidden", "you may not", json!({ "name": "op" }));
        let server = Server::answering([forbidden]);
        let state = LeaseObserver::new(server.client()).read_state("belay/op").await;

        let message = "read Lease belay/op: the API server answered 403: you may not".to_owned();
        assert_eq!(state, LeaseState::Unknown { message });
        assert!(state.is_held());

        let path = "/apis/coordination.k8s.io/v1/namespaces/belay/leases/op";
        assert_eq!(server.lines(), [format!("GET {path}")]);
    }

    #[rstest]
    #[case::missing("belay/op", 1)]
    #[case::no_name("belay", 0)]
    #[case::invalid_name("belay/../op", 0)]
    #[tokio::test]
    async fn a_missing_lease_is_not_held(#[case] instance: &str, #[case] requests: usize) {
        let missing = Scripted::not_found("leases", "op");
        let server = Server::answering([missing]);
        let state = LeaseObserver::new(server.client()).read_state(instance).await;
        assert_eq!((state.is_held(), server.lines().len()), (false, requests));
    }
}
