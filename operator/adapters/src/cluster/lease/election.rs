//! Leader election on the operator's Lease, using compare-and-swap and the monotonic clock.
//!
//! The leader measures its term from before it sends a renewal, and a standby from after it sees
//! one. The leader therefore stops before a standby takes over, whatever their nodes' wall clocks
//! say.
//!
//! The Lease is also the one object that the operator keeps reading. So it shows a restore of etcd,
//! after which resourceVersions are lower than before.

use std::{collections::BTreeMap, time::Duration};

use belay_clock::Clock;
use belay_connect::error_chain;
use jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Client,
    api::{ObjectMeta, PostParams},
};
use tokio::{
    sync::{oneshot, watch},
    task::JoinSet,
    time::Instant,
};

use super::{
    Leadership, Role,
    fields::{duration, holder},
};
use crate::cluster::{
    RequestError,
    send::{ApiSender, describe_operation, json_body, request_builder},
};

/// How often a standby polls the Lease, and the delay before a failed request is retried.
pub const LEASE_RETRY: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub struct LeaseSettings {
    pub namespace: String,
    pub name: String,
    /// The name of the operator's pod. A restarted container in the same pod leads again at once.
    pub holder: String,
    /// The lease duration, in whole seconds. The leader renews three times per duration.
    pub duration: Duration,
    /// The annotations with which the holder describes itself to readers of the Lease.
    pub annotations: BTreeMap<String, String>,
}

impl LeaseSettings {
    fn renew_interval(&self) -> Duration {
        self.duration / 3
    }
}

/// A running leader election. Dropping it leaves the Lease to expire.
#[derive(Debug)]
pub struct Election {
    leadership: Leadership,
    /// Dropping this sender tells the task to release the Lease and to end.
    stop: oneshot::Sender<()>,
    /// The only task. Unlike a `JoinHandle`, a `JoinSet` aborts it when it is dropped.
    task: JoinSet<Result<(), RequestError>>,
}

impl Election {
    /// Spawns the election on the current runtime. Failed requests are logged and retried.
    pub fn start(client: Client, clock: Clock, settings: LeaseSettings) -> Self {
        let (role, role_receiver) = watch::channel(Role::Unknown);
        let (restores, restores_receiver) = watch::channel(());
        let (stop, stopped) = oneshot::channel();
        let sender = ApiSender::new(client, clock.clone(), settings.renew_interval());
        let candidate = Candidate {
            sender,
            clock,
            settings,
            role,
            restores,
            last_version: None,
            other_holder: None,
        };

        let mut task = JoinSet::new();
        task.spawn(candidate.run(stopped));
        let leadership = Leadership { role: role_receiver, restores: restores_receiver };
        Self { leadership, stop, task }
    }

    /// Returns a handle that tells whether this process leads.
    pub fn leadership(&self) -> Leadership {
        self.leadership.clone()
    }

    /// Releases the Lease, so that a successor need not wait for it to expire.
    pub async fn release(mut self) -> Result<(), RequestError> {
        drop(self.stop);
        match self.task.join_next().await {
            Some(Ok(released)) => released,
            // The task has panicked or was cancelled, so the Lease is left to expire.
            Some(Err(_)) | None => Ok(()),
        }
    }
}

/// The task that takes part in the election for this process.
struct Candidate {
    sender: ApiSender,
    clock: Clock,
    settings: LeaseSettings,
    role: watch::Sender<Role>,
    restores: watch::Sender<()>,
    /// The Lease's resourceVersion in the last answer.
    last_version: Option<u128>,
    other_holder: Option<OtherHolder>,
}

/// The term of another process that holds the Lease.
struct OtherHolder {
    /// The Lease's resourceVersion when this process last saw it change.
    resource_version: Option<String>,
    term_ends: Instant,
}

impl Candidate {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) -> Result<(), RequestError> {
        loop {
            let started = Instant::now();
            let renew_interval = self.settings.renew_interval();
            let mut wait = LEASE_RETRY.min(renew_interval);

            // Never cancel a renewal: it could reach the server after the Lease is released.
            match self.acquire_or_renew().await {
                Ok(role) => {
                    self.role.send_replace(role.clone());
                    match role {
                        Role::Leader { .. } => wait = renew_interval,
                        Role::Replaced { .. } => return Ok(()),
                        Role::Unknown | Role::Standby => {}
                    }
                }
                Err(error) => tracing::warn!(
                    error = error_chain(&error),
                    "a request for the Lease failed; the operator writes only while it holds that"
                ),
            }

            let is_stopped = tokio::time::timeout_at(started + wait, &mut stopped).await.is_ok();
            if is_stopped {
                // Stop writing before the Lease is released, because a successor may take it at
                // once.
                self.role.send_replace(Role::Standby);
                return self.release().await;
            }
        }
    }

    /// Removes this process from the Lease, if it is the holder.
    async fn release(&mut self) -> Result<(), RequestError> {
        let Some(lease) = self.read().await? else { return Ok(()) };
        match without_holder(lease, &self.settings) {
            Some(released) => self.write(&released).await,
            None => Ok(()),
        }
    }

    /// Reads the Lease, and acquires or renews it unless another holder's term is still running.
    async fn acquire_or_renew(&mut self) -> Result<Role, RequestError> {
        let lease = self.read().await?.unwrap_or_else(|| self.new_lease());
        let resource_version = &lease.metadata.resource_version;
        let now = Instant::now();

        match holder(&lease) {
            Some(holder) if holder != self.settings.holder => {
                if matches!(*self.role.borrow(), Role::Leader { .. }) {
                    return Ok(Role::Replaced { by: holder.to_owned() });
                }
                self.track_other_holder(&lease, now);
            }
            // The Lease was deleted. Its holder may not know yet, so its term still counts.
            _ if resource_version.is_none() => {}
            // The Lease is free, or this process holds it.
            _ => self.other_holder = None,
        }
        if self.other_holder.as_ref().is_some_and(|other| now < other.term_ends) {
            return Ok(Role::Standby);
        }

        self.write(&renewed(&lease, &self.settings, self.clock.now())).await?;
        // Keep the last fifth of the term for requests that are still in flight.
        Ok(Role::Leader { until: now + self.settings.duration * 4 / 5 })
    }

    /// Starts a new term for the other holder whenever its Lease has changed.
    fn track_other_holder(&mut self, lease: &Lease, now: Instant) {
        let resource_version = &lease.metadata.resource_version;
        if let Some(other) = &self.other_holder
            && other.resource_version == *resource_version
        {
            return;
        }

        self.other_holder = Some(OtherHolder {
            resource_version: resource_version.clone(),
            term_ends: now + duration(lease).unwrap_or(self.settings.duration),
        });
    }

    fn new_lease(&self) -> Lease {
        let name = Some(self.settings.name.clone());
        Lease { metadata: ObjectMeta { name, ..ObjectMeta::default() }, spec: None }
    }

    async fn read(&mut self) -> Result<Option<Lease>, RequestError> {
        let lease = self.sender.get_opt(&self.settings.namespace, &self.settings.name).await?;
        if let Some(lease) = &lease {
            self.track_version(lease);
        }
        Ok(lease)
    }

    fn track_version(&mut self, lease: &Lease) {
        let version = lease.metadata.resource_version.as_deref().and_then(|text| text.parse().ok());
        if version.is_some() && version < self.last_version {
            tracing::warn!(
                "the Lease is older than before, as after a restore of etcd; will list everything \
                 again"
            );
            self.restores.send_replace(());
        }
        self.last_version = version;
    }

    /// Creates the Lease, or replaces it if it has not changed since it was read.
    async fn write(&mut self, lease: &Lease) -> Result<(), RequestError> {
        let LeaseSettings { namespace, name, .. } = &self.settings;
        let operation = describe_operation::<Lease>("write", namespace, name);
        let body = json_body(&operation, lease)?;

        let leases = request_builder::<Lease>(namespace);
        let params = PostParams::default();
        let request = if lease.metadata.resource_version.is_some() {
            leases.replace(name, &params, body)
        } else {
            leases.create(&params, body)
        };
        let written = self.sender.send(&operation, request).await?;
        self.track_version(&written);
        Ok(())
    }
}

/// Returns the Lease as renewed at `now`.
fn renewed(lease: &Lease, settings: &LeaseSettings, now: Timestamp) -> Lease {
    let mut lease = lease.clone();
    lease.metadata.annotations.get_or_insert_default().extend(settings.annotations.clone());

    let spec = lease.spec.get_or_insert_with(LeaseSpec::default);
    if spec.holder_identity.as_ref() != Some(&settings.holder) {
        let transitions = spec.lease_transitions;
        spec.lease_transitions = Some(transitions.map_or(0, |count| count.saturating_add(1)));
        spec.acquire_time = Some(MicroTime(now));
        spec.holder_identity = Some(settings.holder.clone());
    }

    let seconds = settings.duration.as_secs();
    spec.lease_duration_seconds = Some(i32::try_from(seconds).unwrap_or(i32::MAX));
    spec.renew_time = Some(MicroTime(now));
    lease
}

/// Returns the Lease without a holder, or `None` if this process does not hold it.
fn without_holder(mut lease: Lease, settings: &LeaseSettings) -> Option<Lease> {
    let spec = lease.spec.as_mut()?;
    if spec.holder_identity.as_ref() != Some(&settings.holder) {
        return None;
    }

    spec.holder_identity = None;
    spec.renew_time = None;
    spec.acquire_time = None;
    Some(lease)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn settings() -> LeaseSettings {
        LeaseSettings {
            namespace: "belay".to_owned(),
            name: "op".to_owned(),
            holder: "pod-2".to_owned(),
            duration: Duration::from_secs(30),
            annotations: BTreeMap::new(),
        }
    }

    fn lease(spec: &Value) -> Lease {
        let metadata = json!({ "name": "op", "resourceVersion": "5" });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    const BEFORE: &str = "2026-03-01T11:00:00.000000Z";
    const NOW: &str = "2026-03-01T12:00:00.000000Z";

    fn now() -> Timestamp {
        NOW.parse().unwrap()
    }

    #[rstest]
    #[case::new(Value::Null, json!([NOW, 0]))]
    #[case::own(
        json!({ "holderIdentity": "pod-2", "acquireTime": BEFORE, "leaseTransitions": 3 }),
        json!([BEFORE, 3])
    )]
    #[case::of_a_predecessor(
        json!({ "holderIdentity": "pod-1", "acquireTime": BEFORE, "leaseTransitions": 3 }),
        json!([NOW, 4])
    )]
    #[case::released(json!({ "leaseTransitions": 3 }), json!([NOW, 4]))]
    fn a_renewal_takes_the_lease_and_counts_a_change_of_holder(
        #[case] spec: Value,
        #[case] expected: Value,
    ) {
        let renewed = renewed(&lease(&spec), &settings(), now());
        let actual = serde_json::to_value(&renewed).unwrap();
        let spec = &actual["spec"];
        assert_eq!(json!([spec["acquireTime"], spec["leaseTransitions"]]), expected);
        let rest = json!([spec["holderIdentity"], spec["leaseDurationSeconds"], spec["renewTime"]]);
        assert_eq!(rest, json!(["pod-2", 30, NOW]));
        assert_eq!(actual["metadata"]["resourceVersion"], "5");
    }

    #[rstest]
    #[case::own("pod-2", true)]
    #[case::of_a_successor("pod-3", false)]
    fn only_the_holder_releases_the_lease(#[case] holder: &str, #[case] expected: bool) {
        let held = lease(&json!({ "holderIdentity": holder, "leaseTransitions": 3 }));
        let released = without_holder(held, &settings());
        assert_eq!(released.is_some(), expected);
        if let Some(spec) = released.and_then(|lease| lease.spec) {
            assert_eq!((spec.holder_identity, spec.lease_transitions), (None, Some(3)));
        }
    }
}
