//! Detects a stopped operator during a watch, which would otherwise wait in silence.
//!
//! The operator's Lease is read repeatedly. It counts as expired if it stays unchanged for its
//! whole duration, or if it is unchanged and the local clock says that it ended long ago.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use belay_api::shell::quote;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt as _;
use tokio::time::Instant;

use super::view::{Options, seconds};
use crate::{
    Cluster, Error,
    error::Class,
    print::{Line, Paint},
};

/// The default Lease duration, the maximum interval between reads, and the delay before a missing
/// or forbidden Lease is reported.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// The clock skew to allow for.
const MAX_CLOCK_SKEW: Duration = Duration::from_mins(1);

/// The state of the operators' Leases.
#[derive(Debug, Default)]
pub(super) struct OperatorLiveness {
    leases: BTreeMap<String, Watched>,
}

#[derive(Debug)]
struct Watched {
    started: Instant,
    due: Instant,
    /// The last version that was read, and since when it has been unchanged.
    seen: Option<(LeaseVersion, Instant)>,
    outage: Option<Outage>,
}

/// The fields of a Lease that a renewal changes.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LeaseVersion {
    version: Option<String>,
    is_held: bool,
    renewed: Option<Timestamp>,
    duration: Duration,
}

/// Why an operator may not be running, and a suggested command.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Outage {
    fact: String,
    command: Option<String>,
}

impl OperatorLiveness {
    /// Reads the Leases (`NAMESPACE/NAME`) that are due. Returns notes about changes, so that each
    /// outage is reported once.
    pub(super) async fn check(
        &mut self,
        cluster: &Cluster,
        instances: BTreeSet<String>,
        clock: Timestamp,
    ) -> Vec<String> {
        let now = Instant::now();
        let mut news = Vec::new();
        self.leases.retain(|instance, _| instances.contains(instance));
        for instance in instances {
            let Some((namespace, name)) = instance.split_once('/') else { continue };
            let watched = self.leases.entry(instance.clone()).or_insert_with(|| Watched {
                started: now,
                due: now,
                seen: None,
                outage: None,
            });
            if now < watched.due {
                continue;
            }
            let api = cluster.namespaced::<Lease>(namespace);
            let attempt = format!("get leases.coordination.k8s.io \"{name}\"");
            let read = cluster.within(&attempt, api.get_opt(name)).await;
            news.extend(watched.record(
                &instance,
                read.map(|lease| lease.as_ref().map(LeaseVersion::of)),
                now,
                clock,
            ));
        }
        news
    }

    /// Returns the current warnings, for a frame on a terminal.
    pub(super) fn lines(&self, options: &Options) -> Vec<Line> {
        let outages = self.leases.values().filter_map(|watched| watched.outage.as_ref());
        let line = |outage: &Outage| {
            let fact = Line::new().with(Paint::Warn, outage.fact.clone());
            let fact = options.line("Operator", fact, Line::new());
            let command = outage.command.clone();
            let command = command.map(|command| options.line("See", command.into(), Line::new()));
            std::iter::once(fact).chain(command)
        };
        outages.flat_map(line).collect()
    }
}

impl Watched {
    fn record(
        &mut self,
        instance: &str,
        read: Result<Option<LeaseVersion>, Error>,
        now: Instant,
        clock: Timestamp,
    ) -> Vec<String> {
        let namespace = quote(instance.split('/').next().unwrap_or_default());
        let command = format!("kubectl get pods -n {namespace} -l app.kubernetes.io/name=belay");
        let before = self.outage.take();
        self.due = now + CHECK_INTERVAL;
        self.outage = match read {
            Ok(Some(seen)) => {
                let pause = seen.duration.min(CHECK_INTERVAL);
                self.due = now + pause;
                let since = match &self.seen {
                    Some((last, since)) if *last == seen => *since,
                    _ => now,
                };
                let same = now - since;
                let is_down = same >= pause && (seen.has_ended(clock) || same >= seen.duration);
                let fact = seen.outage(instance);
                self.seen = Some((seen, since));
                is_down.then_some(Outage { fact, command: Some(command) })
            }
            Ok(None) => {
                let fact = format!("the operator's Lease {instance} does not exist");
                (now - self.started >= CHECK_INTERVAL)
                    .then_some(Outage { fact, command: Some(command) })
            }
            Err(error)
                if error.class == Class::Forbidden && now - self.started >= CHECK_INTERVAL =>
            {
                let fact = format!("whether the operator runs is unknown: {}", error.message);
                Some(Outage { fact, command: None })
            }
            // Keep the previous state until the next read.
            Err(_) => before.clone(),
        };
        match (&before, &self.outage) {
            (None, Some(outage)) => outage.notes(),
            (Some(Outage { command: Some(_), .. }), None) => {
                vec![format!("note: the operator's Lease {instance} is renewed again")]
            }
            _ => Vec::new(),
        }
    }
}

impl Outage {
    fn notes(&self) -> Vec<String> {
        let fact = format!("note: {}: nothing moves while no operator runs", self.fact);
        match &self.command {
            Some(command) => vec![fact, format!("hint: {command}")],
            None => vec![format!("note: {}", self.fact)],
        }
    }
}

impl LeaseVersion {
    fn of(lease: &Lease) -> Self {
        let spec = lease.spec.clone().unwrap_or_default();
        let seconds_held = spec.lease_duration_seconds.and_then(|count| u64::try_from(count).ok());
        let duration = seconds_held.map_or(CHECK_INTERVAL, Duration::from_secs);
        Self {
            version: lease.resource_version(),
            is_held: spec.holder_identity.is_some_and(|holder| !holder.is_empty()),
            renewed: spec.renew_time.map(|time| time.0),
            duration: duration.max(Duration::from_secs(1)),
        }
    }

    /// Whether the Lease has no holder, or expired longer ago than clock skew can explain.
    fn has_ended(&self, clock: Timestamp) -> bool {
        let age = |renewed: Timestamp| Duration::try_from(clock.duration_since(renewed)).ok();
        let is_old = |age: Duration| age > self.duration.saturating_add(MAX_CLOCK_SKEW);
        !self.is_held || self.renewed.and_then(age).is_some_and(is_old)
    }

    fn outage(&self, instance: &str) -> String {
        match (self.is_held, self.renewed) {
            (false, _) => format!("nobody holds the operator's Lease {instance}"),
            (true, Some(time)) => {
                let time = seconds(time);
                format!("the operator's Lease {instance} was not renewed since {time}")
            }
            (true, None) => format!("the operator's Lease {instance} was never renewed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Read = Result<Option<LeaseVersion>, Error>;

    #[expect(clippy::unnecessary_wraps, reason = "a read is one of three answers")]
    fn seen(version: &str, is_held: bool) -> Read {
        Ok(Some(LeaseVersion {
            version: Some(version.to_owned()),
            is_held,
            renewed: Some(RENEWED.parse().unwrap()),
            duration: Duration::from_mins(5),
        }))
    }

    /// Returns the notes for these reads, each made the given number of seconds after the first.
    fn notes_for(reads: Vec<(u64, Read)>, late: Duration) -> Vec<String> {
        let started = Instant::now();
        let mut watched = Watched { started, due: started, seen: None, outage: None };
        let mut all = Vec::new();
        let clock: Timestamp = RENEWED.parse().unwrap();
        for (second, read) in reads {
            let passed = Duration::from_secs(second);
            all.extend(watched.record(
                "belay/operator",
                read,
                started + passed,
                clock + late + passed,
            ));
        }
        all
    }

    const RENEWED: &str = "2026-11-30T02:10:04Z";

    const HINT: &str = "hint: kubectl get pods -n belay -l app.kubernetes.io/name=belay";

    const LOST: &str = "note: the operator's Lease belay/operator was not renewed since \
                        2026-11-30T02:10:04Z: nothing moves while no operator runs";

    #[test]
    fn a_lease_that_is_renewed_says_nothing() {
        let reads = || vec![(0, seen("1", true)), (15, seen("1", true)), (299, seen("1", true))];
        assert!(notes_for(reads(), Duration::ZERO).is_empty());
        // The local clock is an hour ahead.
        let renewed = vec![(0, seen("1", true)), (15, seen("2", true)), (30, seen("3", true))];
        assert!(notes_for(renewed, Duration::from_hours(1)).is_empty());
    }

    #[test]
    fn a_lease_that_is_not_renewed_is_told_once_and_so_is_its_return() {
        let reads = vec![
            (0, seen("1", true)),
            (15, seen("1", true)),
            (300, seen("1", true)),
            (315, seen("1", true)),
            (330, seen("2", true)),
        ];
        let back = "note: the operator's Lease belay/operator is renewed again";
        assert_eq!(notes_for(reads, Duration::ZERO), [LOST, HINT, back]);
    }

    #[test]
    fn a_lease_that_ended_long_ago_is_told_at_the_second_look() {
        let reads = || vec![(0, seen("1", true)), (14, seen("1", true)), (15, seen("1", true))];
        assert_eq!(notes_for(reads(), Duration::from_mins(7)), [LOST, HINT]);
        assert!(notes_for(reads(), Duration::from_mins(5)).is_empty());
    }

    #[test]
    fn a_lease_without_a_holder_or_without_anything_is_told_too() {
        let all = notes_for(vec![(0, seen("1", false)), (15, seen("1", false))], Duration::ZERO);
        assert!(all[0].starts_with("note: nobody holds the operator's Lease"), "{all:?}");
        let all = notes_for(vec![(0, Ok(None)), (15, Ok(None))], Duration::ZERO);
        assert!(all[0].contains("Lease belay/operator does not exist"), "{all:?}");
        assert_eq!(all[1], HINT);
    }

    #[test]
    fn what_cannot_be_read_is_unknown_and_not_gone() {
        let forbidden = || Err(Error::new(Class::Forbidden, "leases are not yours"));
        assert_eq!(
            notes_for(vec![(0, forbidden()), (15, forbidden()), (30, forbidden())], Duration::ZERO),
            ["note: whether the operator runs is unknown: leases are not yours"]
        );
        let silent = || Err(Error::new(Class::Unreachable, "no answer"));
        assert!(
            notes_for(vec![(0, silent()), (15, silent()), (30, silent())], Duration::ZERO)
                .is_empty()
        );
    }
}
