//! Metrics that are sampled at scrape time.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
};

use belay_adapters::forge::{Poller, Quota, Totals};
use belay_api::{NamedValue as _, target::StalledReason};
use jiff::Timestamp;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric as _},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};

use super::definitions::{self, Definition};

/// The operator's state at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sample {
    /// Whether this replica may write.
    pub leads: bool,
    pub targets: u64,
    /// Stalled targets by namespace and reason.
    pub stalled: BTreeMap<(String, StalledReason), u64>,
    /// Targets on an older image that Helm or a person put back.
    pub reverted: u64,
    /// Pauses that this operator claims.
    pub pauses: u64,
    /// Claimed pauses that should have ended by now.
    pub pauses_overdue: u64,
    pub forge: ForgeSample,
}

/// The state of the GitHub poller at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForgeSample {
    /// Counters since the start.
    pub totals: Totals,
    /// The remaining rate limit, once GitHub has reported it.
    pub quota: Option<Quota>,
}

impl ForgeSample {
    pub fn of(poller: &Poller, now: Timestamp) -> Self {
        Self { totals: poller.totals(), quota: poller.forge().lowest_quota(now) }
    }
}

pub(super) struct Sampler(pub(super) Box<dyn Fn() -> Sample + Send + Sync>);

impl fmt::Debug for Sampler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sampler")
    }
}

/// Encodes a sample as metrics. Until a sampler is set they are absent, not zero.
#[derive(Debug)]
pub(super) struct Collected(pub(super) Arc<OnceLock<Sampler>>);

impl Collector for Collected {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(Sampler(sample)) = self.0.get() else { return Ok(()) };
        let Sample { leads, targets, stalled, reverted, pauses, pauses_overdue, forge } = sample();
        let mut out = Out(&mut encoder);
        out.gauge(&definitions::LEADER, leads.into())?;
        out.gauge(&definitions::TARGETS, targets)?;
        out.stalled(&stalled)?;
        out.gauge(&definitions::REVERTED, reverted)?;
        out.gauge(&definitions::PAUSES, pauses)?;
        out.gauge(&definitions::PAUSES_OVERDUE, pauses_overdue)?;
        let Totals { readings, requests, not_modified, last_success } = forge.totals;
        out.counter(&definitions::FORGE_POLLS, readings)?;
        out.counter(&definitions::FORGE_REQUESTS, requests)?;
        out.counter(&definitions::FORGE_NOT_MODIFIED, not_modified)?;
        if let Some(quota) = forge.quota {
            out.gauge(&definitions::FORGE_LIMIT, quota.limit)?;
            out.gauge(&definitions::FORGE_REMAINING, quota.remaining)?;
            out.gauge(&definitions::FORGE_RESET, seconds(quota.reset))?;
        }
        if let Some(time) = last_success {
            out.gauge(&definitions::FORGE_SUCCESS, seconds(time))?;
        }
        Ok(())
    }
}

fn seconds(time: Timestamp) -> u64 {
    u64::try_from(time.as_second()).unwrap_or_default()
}

struct Out<'e, 'r>(&'e mut DescriptorEncoder<'r>);

impl Out<'_, '_> {
    fn gauge(&mut self, definition: &Definition, value: u64) -> fmt::Result {
        let gauge = ConstGauge::new(value);
        let help = format!("{}.", definition.help);
        let name = definition.stem();
        gauge.encode(self.0.encode_descriptor(name, &help, None, gauge.metric_type())?)
    }

    fn counter(&mut self, definition: &Definition, value: u64) -> fmt::Result {
        let counter = ConstCounter::new(value);
        let help = format!("{}.", definition.help);
        let name = definition.stem();
        counter.encode(self.0.encode_descriptor(name, &help, None, counter.metric_type())?)
    }

    /// Emits every reason, so that an alert sees a series go from 0 to 1 instead of appearing.
    fn stalled(&mut self, stalled: &BTreeMap<(String, StalledReason), u64>) -> fmt::Result {
        let definition = &definitions::STALLED;
        let help = format!("{}.", definition.help);
        let name = definition.stem();
        let mut family = self.0.encode_descriptor(name, &help, None, MetricType::Gauge)?;
        for reason in StalledReason::ALL.iter().copied() {
            let value: u64 =
                stalled.iter().filter(|(key, _)| key.1 == reason).map(|(_, it)| it).sum();
            let labels = [("reason", reason.as_str())];
            ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
        }
        let definition = &definitions::STALLED_BY_NAMESPACE;
        let help = format!("{}.", definition.help);
        let mut family =
            self.0.encode_descriptor(definition.stem(), &help, None, MetricType::Gauge)?;
        for ((namespace, reason), value) in stalled {
            let labels = [("namespace", namespace.as_str()), ("reason", reason.as_str())];
            ConstGauge::new(*value).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
