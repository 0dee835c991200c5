//! Leader election on the operator's Lease, using compare-and-swap and the monotonic clock.
//!
//! The leader measures its term from before it sends a renewal, and a standby from after it sees
//! one. The leader therefore stops before a standby takes over, whatever their nodes' wall clocks
//! say.

use std::{collections::BTreeMap, time::Duration};

use belay_connect::error_chain;
use jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Client,
    api::{ObjectMeta, PostParams},
    core::request,
};
use tokio::{
    sync::{oneshot, watch},
    task::JoinSet,
    time::Instant,
};

use super::{Leadership, Role};
use crate::{
    clock::Clock,
    cluster::{
        WriteError,
        send::{Sender, path},
    },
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
    /// What the holder tells the Lease's readers about itself.
    pub annotations: BTreeMap<String, String>,
}

/// A running leader election. Dropping it leaves the Lease to expire.
#[derive(Debug)]
pub struct Election {
    lead: Leadership,
    stop: oneshot::Sender<()>,
    task: JoinSet<Result<(), WriteError>>,
}

impl Election {
    /// Spawns the election on the current runtime. Failed requests are logged and retried.
    pub fn start(client: Client, clock: Clock, settings: LeaseSettings) -> Self {
        let (role, lead) = watch::channel(Role::Unknown);
        let (stop, stopped) = oneshot::channel();
        let sender = Sender::new(client, clock.clone(), settings.duration / 3);
        let mut task = JoinSet::new();
        task.spawn(Candidate { sender, clock, settings, role, other_holder: None }.run(stopped));
        Self { lead: Leadership(lead), stop, task }
    }

    pub fn lead(&self) -> Leadership {
        self.lead.clone()
    }

    /// Releases the Lease, so that a successor need not wait for it to expire.
    pub async fn release(mut self) -> Result<(), WriteError> {
        drop(self.stop);
        self.task.join_next().await.and_then(Result::ok).unwrap_or(Ok(()))
    }
}

struct Candidate {
    sender: Sender,
    clock: Clock,
    settings: LeaseSettings,
    role: watch::Sender<Role>,
    /// The resourceVersion at which another holder was last seen, and when that holder's term ends.
    other_holder: Option<(Option<String>, Instant)>,
}

impl Candidate {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) -> Result<(), WriteError> {
        loop {
            let (begun, renewal) = (Instant::now(), self.settings.duration / 3);
            let mut wait = LEASE_RETRY.min(renewal);
            // Never cancel a renewal: it could reach the server after the Lease is released.
            match self.campaign().await {
                Ok(role) => {
                    self.role.send_replace(role.clone());
                    match role {
                        Role::Leader { .. } => wait = renewal,
                        Role::Replaced { .. } => return Ok(()),
                        Role::Unknown | Role::Standby => {}
                    }
                }
                Err(error) => tracing::warn!(
                    error = error_chain(&error),
                    "without its Lease the operator writes nothing; it tries again"
                ),
            }
            if tokio::time::timeout_at(begun + wait, &mut stopped).await.is_ok() {
                self.role.send_replace(Role::Standby);
                return match self.read().await?.and_then(|lease| released(lease, &self.settings)) {
                    Some(lease) => self.write(&lease).await,
                    None => Ok(()),
                };
            }
        }
    }

    async fn campaign(&mut self) -> Result<Role, WriteError> {
        let metadata =
            ObjectMeta { name: Some(self.settings.name.clone()), ..ObjectMeta::default() };
        let lease = self.read().await?.unwrap_or(Lease { metadata, spec: None });
        let (spec, version) =
            (lease.spec.clone().unwrap_or_default(), &lease.metadata.resource_version);
        let now = Instant::now();
        match spec
            .holder_identity
            .filter(|holder| !holder.is_empty() && *holder != self.settings.holder)
        {
            Some(by) if matches!(*self.role.borrow(), Role::Leader { .. }) => {
                return Ok(Role::Replaced { by });
            }
            Some(_) if self.other_holder.as_ref().is_none_or(|(seen, _)| seen != version) => {
                let seconds =
                    spec.lease_duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
                self.other_holder = Some((
                    version.clone(),
                    now + seconds.map_or(self.settings.duration, Duration::from_secs),
                ));
            }
            None if version.is_some() => self.other_holder = None,
            // The Lease is unchanged, or was deleted and its holder may not know yet.
            _ => {}
        }
        if self.other_holder.as_ref().is_some_and(|(_, over)| now < *over) {
            return Ok(Role::Standby);
        }
        self.write(&renewed(&lease, &self.settings, self.clock.now())).await?;
        // Keep the last fifth of the term for requests that are still in flight.
        Ok(Role::Leader { until: now + self.settings.duration * 4 / 5 })
    }

    async fn read(&self) -> Result<Option<Lease>, WriteError> {
        self.sender.get_opt(&self.settings.namespace, &self.settings.name).await
    }

    /// Creates the Lease, or replaces it if it has not changed since it was read.
    async fn write(&self, lease: &Lease) -> Result<(), WriteError> {
        let LeaseSettings { namespace, name, .. } = &self.settings;
        let (path, params) = (path::<Lease>(namespace), PostParams::default());
        let request =
            serde_json::to_vec(lease).map_err(request::Error::SerializeBody).and_then(|body| {
                match lease.metadata.resource_version {
                    Some(_) => path.replace(name, &params, body),
                    None => path.create(&params, body),
                }
            });
        self.sender
            .send::<Lease>(&format!("write Lease {namespace}/{name}"), request)
            .await
            .map(drop)
    }
}

/// Returns the Lease as renewed at `now`.
fn renewed(lease: &Lease, settings: &LeaseSettings, now: Timestamp) -> Lease {
    let mut lease = lease.clone();
    lease.metadata.annotations.get_or_insert_default().extend(settings.annotations.clone());
    let spec = lease.spec.get_or_insert_with(LeaseSpec::default);
    if spec.holder_identity.as_ref() != Some(&settings.holder) {
        let before = spec.lease_transitions;
        spec.lease_transitions = Some(before.map_or(0, |count| count.saturating_add(1)));
        spec.acquire_time = Some(MicroTime(now));
        spec.holder_identity = Some(settings.holder.clone());
    }
    let seconds = settings.duration.as_secs();
    spec.lease_duration_seconds = Some(i32::try_from(seconds).unwrap_or(i32::MAX));
    spec.renew_time = Some(MicroTime(now));
    lease
}

/// Returns the Lease without a holder, or `None` if this process does not hold it.
fn released(mut lease: Lease, settings: &LeaseSettings) -> Option<Lease> {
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
    #[case::let_go(json!({ "leaseTransitions": 3 }), json!([NOW, 4]))]
    fn a_renewal_takes_over_and_counts(#[case] spec: Value, #[case] expected: Value) {
        let renewed = renewed(&lease(&spec), &settings(), now());
        let found = serde_json::to_value(&renewed).unwrap();
        let spec = &found["spec"];
        assert_eq!(json!([spec["acquireTime"], spec["leaseTransitions"]]), expected);
        let rest = json!([spec["holderIdentity"], spec["leaseDurationSeconds"], spec["renewTime"]]);
        assert_eq!(rest, json!(["pod-2", 30, NOW]));
        assert_eq!(found["metadata"]["resourceVersion"], "5");
    }

    #[rstest]
    #[case::own("pod-2", true)]
    #[case::of_a_successor("pod-3", false)]
    fn only_ones_own_lease_is_let_go(#[case] holder: &str, #[case] expected: bool) {
        let held = lease(&json!({ "holderIdentity": holder, "leaseTransitions": 3 }));
        let released = released(held, &settings());
        assert_eq!(released.is_some(), expected);
        if let Some(spec) = released.and_then(|lease| lease.spec) {
            assert_eq!((spec.holder_identity, spec.lease_transitions), (None, Some(3)));
        }
    }
}
