//! Whether the operators run, and with which settings, as their Leases show it.
//!
//! When an operator stops, its targets keep their last status, which may well be Ready. The plugin
//! must not report such a status as if it were current.

use std::{collections::BTreeMap, time::Duration};

use belay_api::{
    NamedValue as _,
    annotations::AnnotationKey,
    settings::PublishedSettings,
    shell::{ClusterFlags, quote},
    target::TargetStatus,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt as _;

use super::{Fact, UnknownReason};
use crate::error::Error;

/// What helps a user who may not read the Lease.
const LEASE_READERS: &str = "Belay's value rbac.leaseReaders grants that";

/// The operators of some targets, by their Leases as `NAMESPACE/NAME`.
#[derive(Debug, Clone, Default)]
pub struct Operators(pub(crate) BTreeMap<String, Fact<Operator>>);

/// What an operator's Lease says about it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Operator {
    pub outage: Option<Outage>,
    /// How often it polls, or `None` if it is too old to write that to the Lease.
    pub poll_interval: Option<Duration>,
    /// The settings of the Lease's holder, if it has published them.
    settings: Option<PublishedSettings>,
}

/// An operator that does not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    /// The operator's namespace.
    pub namespace: String,
    /// What its Lease shows, and since when.
    pub description: String,
    /// The command that shows the operator's pods.
    pub command: String,
}

impl Operators {
    /// Returns the operator that writes this status, or `None` if the status names none.
    pub fn for_status(&self, status: Option<&TargetStatus>) -> Option<&Fact<Operator>> {
        self.0.get(status?.instance.as_ref()?)
    }

    /// Returns the outage, if it is known that the operator of this status does not run.
    pub fn outage(&self, status: Option<&TargetStatus>) -> Option<&Outage> {
        self.for_status(status)?.value()?.outage.as_ref()
    }

    /// Returns the settings of the operator that writes this status, or why they are unknown. Those
    /// of an operator that has stopped do not count, because the next one may have others.
    pub fn settings(&self, status: Option<&TargetStatus>) -> Result<&PublishedSettings, String> {
        match self.for_status(status) {
            None => Err("no operator has reported on this target".to_owned()),
            Some(Fact::Unknown(UnknownReason::Forbidden(_))) => {
                Err(format!("you may not read its Lease; {LEASE_READERS}"))
            }
            Some(Fact::Unknown(why)) => {
                Err(format!("its Lease could not be read: {}", why.describe()))
            }
            Some(Fact::Known(Operator { outage: Some(_), .. })) => {
                Err("no operator runs".to_owned())
            }
            Some(Fact::Known(Operator { settings: None, .. })) => {
                Err("its Lease does not show them; upgrade the operator".to_owned())
            }
            Some(Fact::Known(Operator { settings: Some(settings), .. })) => Ok(settings),
        }
    }

    pub fn outages(&self) -> impl Iterator<Item = &Outage> {
        self.0.values().filter_map(|operator| operator.value()?.outage.as_ref())
    }

    /// Fails if the API server did not answer the read of a Lease.
    pub fn require_answers(&self) -> Result<(), Error> {
        for why in self.0.values().filter_map(Fact::unknown_reason) {
            if let UnknownReason::Unreachable(error) = why {
                return Err(error.clone());
            }
        }
        Ok(())
    }

    /// The notes about the Leases that could not be read.
    pub fn notes_on_failed_reads(&self) -> impl Iterator<Item = String> {
        self.0.values().filter_map(Fact::unknown_reason).map(|why| {
            let remedy = match why {
                UnknownReason::Forbidden(_) => format!("; {LEASE_READERS}"),
                _ => String::new(),
            };
            format!("note: could not check whether the operator runs: {}{remedy}", why.describe())
        })
    }

    /// Stores a later read, and returns notes about what has changed. If the read of a Lease has
    /// failed, the previous result is kept.
    pub fn update(&mut self, later: Self) -> Vec<String> {
        let mut notes = Vec::new();
        for (instance, current) in later.0 {
            let before = self.0.get(&instance);
            let was_down =
                before.and_then(Fact::value).is_some_and(|operator| operator.outage.is_some());

            match current.value() {
                None if before.is_some() => continue,
                Some(Operator { outage: Some(outage), .. }) if !was_down => {
                    notes.extend(outage.notes());
                }
                Some(Operator { outage: None, .. }) if was_down => {
                    notes.push(format!("note: the operator's Lease {instance} is renewed again"));
                }
                _ => {}
            }
            self.0.insert(instance, current);
        }
        notes
    }
}

/// The command that shows the operator's pods, without the flags that choose the cluster.
pub fn list_operator_pods(namespace: &str) -> String {
    format!("kubectl get pods -n {} -l app.kubernetes.io/name=belay", quote(namespace))
}

impl Outage {
    pub(crate) fn new(namespace: &str, description: String, flags: &ClusterFlags) -> Self {
        let command = list_operator_pods(namespace) + flags.for_kubectl();
        Self { namespace: namespace.to_owned(), description, command }
    }

    /// Returns the lines that tell the user about the outage.
    pub fn notes(&self) -> [String; 2] {
        let note = format!("note: {}: nothing moves while no operator runs", self.description);
        [note, format!("hint: {}", self.command)]
    }
}

impl Operator {
    /// Interprets an operator's Lease, which `instance` names as `NAMESPACE/NAME`. `now` is the API
    /// server's time, because this machine's clock may differ from the cluster's.
    pub(crate) fn from_lease(
        instance: &str,
        lease: Option<&Lease>,
        now: Timestamp,
        flags: &ClusterFlags,
    ) -> Self {
        let namespace = instance.split('/').next().unwrap_or_default();
        let outage = describe_outage(instance, lease, now);
        Self {
            outage: outage.map(|description| Outage::new(namespace, description, flags)),
            poll_interval: lease.and_then(poll_interval),
            settings: lease.and_then(settings_of_holder),
        }
    }
}

/// Says how the Lease shows that no operator runs. Returns `None` if one does.
fn describe_outage(instance: &str, lease: Option<&Lease>, now: Timestamp) -> Option<String> {
    let name = format!("the operator's Lease {instance}");
    let Some(lease) = lease else { return Some(format!("{name} does not exist")) };
    let spec = lease.spec.clone().unwrap_or_default();

    // An operator that shuts down clears `renewTime`, but `managedFields` dates that write.
    let writes = lease.managed_fields().iter().filter_map(|entry| entry.time.as_ref());
    let last_write = writes.map(|time| time.0).max();
    let renewed = spec.renew_time.map(|time| time.0).or(last_write);
    let since = renewed.map(|time| format!(" since {time:.0}")).unwrap_or_default();

    if spec.holder_identity.is_none_or(|holder| holder.is_empty()) {
        return Some(format!("nobody has held {name}{since}"));
    }

    let duration = SignedDuration::from_secs(spec.lease_duration_seconds.unwrap_or(0).into());
    if renewed.is_none_or(|renewed| now.duration_since(renewed) > duration) {
        return Some(format!("{name} was not renewed{since}"));
    }
    None
}

fn poll_interval(lease: &Lease) -> Option<Duration> {
    let text = lease_annotation(lease, AnnotationKey::PollInterval)?;
    let interval: belay_api::Duration = text.parse().ok()?;
    Some(Duration::from_secs(interval.as_secs()))
}

/// Earlier holders may have left their settings, also under another prefix.
fn settings_of_holder(lease: &Lease) -> Option<PublishedSettings> {
    let holder = lease.spec.as_ref()?.holder_identity.as_ref()?;
    let texts = with_any_prefix(lease, AnnotationKey::Settings);
    texts.filter_map(PublishedSettings::parse).find(|settings| settings.holder == *holder)
}

/// Returns an annotation of an operator's Lease, whichever prefix that operator uses.
pub fn lease_annotation(lease: &Lease, key: AnnotationKey) -> Option<&str> {
    with_any_prefix(lease, key).next()
}

fn with_any_prefix(lease: &Lease, key: AnnotationKey) -> impl Iterator<Item = &str> {
    let suffix = format!("/{}", key.as_str());
    let matching = lease.annotations().iter().filter(move |(name, _)| name.ends_with(&suffix));
    matching.map(|(_, value)| value.as_str())
}

#[cfg(test)]
mod tests {
    use belay_engine::settings::Settings;
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn operator(spec: &Value) -> Operator {
        let settings = |holder, migrations| {
            Settings { migrations, ..Settings::default() }.to_published(holder).to_annotation()
        };
        let lease = json!({
            "metadata": {
                "annotations": {
                    "earlier.example/settings": settings("earlier-pod", false),
                    "other.example/poll-interval": "2m",
                    "other.example/settings": settings("pod", true),
                },
                "managedFields": [{ "time": "2026-03-01T11:59:58Z" }],
            },
            "spec": spec,
        });
        let lease = serde_json::from_value(lease).unwrap();
        Operator::from_lease(
            "ops/belay",
            Some(&lease),
            "2026-03-01T12:00:00Z".parse().unwrap(),
            &ClusterFlags::default(),
        )
    }

    fn renewed(time: &str) -> Value {
        let time = format!("2026-03-01T{time}.000000Z");
        json!({ "holderIdentity": "pod", "leaseDurationSeconds": 15, "renewTime": time })
    }

    #[rstest]
    #[case::running(renewed("11:59:45"), None)]
    #[case::killed(
        renewed("11:59:44"),
        Some("the operator's Lease ops/belay was not renewed since 2026-03-01T11:59:44Z")
    )]
    #[case::shut_down(
        json!({ "leaseDurationSeconds": 15 }),
        Some("nobody has held the operator's Lease ops/belay since 2026-03-01T11:59:58Z")
    )]
    fn a_lease_says_since_when_no_operator_runs(#[case] spec: Value, #[case] fact: Option<&str>) {
        let operator = operator(&spec);
        assert_eq!(operator.outage.map(|outage| outage.description).as_deref(), fact);
        assert_eq!(operator.poll_interval, Some(Duration::from_mins(2)));
    }

    fn held_by(holder: &str) -> Fact<Operator> {
        let mut spec = renewed("11:59:59");
        spec["holderIdentity"] = json!(holder);
        Fact::Known(operator(&spec))
    }

    #[rstest]
    #[case::running(held_by("pod"), Ok(true))]
    #[case::with_the_earlier_prefix(held_by("earlier-pod"), Ok(false))]
    #[case::too_old_to_publish(held_by("pod-of-0.10.0"), Err("upgrade the operator"))]
    #[case::killed(Fact::Known(operator(&renewed("11:00:00"))), Err("no operator runs"))]
    #[case::forbidden(
        Fact::Unknown(UnknownReason::Forbidden(String::new())),
        Err("rbac.leaseReaders")
    )]
    #[case::unread(Fact::Unknown(UnknownReason::Failed("no answer".to_owned())), Err("no answer"))]
    fn only_the_settings_of_a_running_holder_are_known(
        #[case] read: Fact<Operator>,
        #[case] migrations: Result<bool, &str>,
    ) {
        let operators = Operators([("ops/belay".to_owned(), read)].into());
        let instance = Some("ops/belay".to_owned());
        let status = TargetStatus { instance, ..TargetStatus::default() };

        match (operators.settings(Some(&status)), migrations) {
            (Ok(settings), Ok(expected)) => assert_eq!(settings.migrations, expected),
            (Err(why), Err(part)) => assert!(why.contains(part), "{why}"),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn outage_and_recovery_are_each_reported_once_despite_failed_reads() {
        let up = Fact::Known(operator(&renewed("11:59:59")));
        let down = Fact::Known(operator(&renewed("11:00:00")));
        let failed = Fact::Unknown(UnknownReason::Failed("no answer".to_owned()));

        let mut known = Operators::default();
        let counts = [&failed, &up, &down, &failed, &down, &up, &up].map(|read| {
            known.update(Operators([("ops/belay".to_owned(), read.clone())].into())).len()
        });
        assert_eq!(counts, [0, 0, 2, 0, 0, 1, 0]);
    }
}
