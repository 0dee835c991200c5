//! Metrics that are sampled at scrape time.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
};

use belay_adapters::forge::{PollTotals, Poller, Quota};
use belay_api::{NamedValue as _, ReleaseTarget, Rollback, target::StalledReason};
use jiff::Timestamp;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric as _},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};

use super::{
    definitions::{self, Definition},
    targets::{TargetLabels, TargetSeries, last_failures},
};

/// The operator's state at one moment.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    /// Whether this replica may write.
    pub is_leader: bool,
    pub target_count: u64,
    pub release_targets: Vec<Arc<ReleaseTarget>>,
    pub rollbacks: Vec<Arc<Rollback>>,
    pub unwritten_targets: Vec<UnwrittenTarget>,
    /// How many ScaledObjects this operator has paused.
    pub pauses: u64,
    /// How many pauses, by any Belay operator, should have ended by now.
    pub pauses_overdue: u64,
    pub forge: ForgeSample,
}

/// A target whose status the operator cannot write. It may not even have a ReleaseTarget.
#[derive(Debug, Clone)]
pub struct UnwrittenTarget {
    pub namespace: Arc<str>,
    pub name: Arc<str>,
}

/// The state of the GitHub poller at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForgeSample {
    /// Counters since the start.
    pub totals: PollTotals,
    /// The remaining rate limit, once GitHub has reported it.
    pub quota: Option<Quota>,
}

impl ForgeSample {
    pub fn from_poller(poller: &Poller, now: Timestamp) -> Self {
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
pub(super) struct SampleCollector(pub(super) Arc<OnceLock<Sampler>>);

impl Collector for SampleCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(Sampler(sample)) = self.0.get() else { return Ok(()) };
        let Sample {
            is_leader,
            target_count,
            release_targets,
            rollbacks,
            unwritten_targets,
            pauses,
            pauses_overdue,
            forge,
        } = sample();

        let mut series: Vec<_> =
            release_targets.iter().map(Arc::as_ref).filter_map(TargetSeries::from_status).collect();
        series.sort_unstable();
        let reverted = series.iter().map(|target| u64::from(target.is_reverted)).sum();

        let mut writer = MetricWriter(&mut encoder);
        writer.write_gauge(&definitions::LEADER, is_leader.into())?;
        writer.write_gauge(&definitions::TARGETS, target_count)?;
        // The labels carry all the information, so each value is 1.
        let info = series.iter().map(|target| Series { labels: target.labels(), value: 1 });
        writer.write_family(&definitions::TARGET, info)?;
        writer.write_stalled(&series)?;
        writer.write_rollback_failures(&rollbacks)?;
        let unwritten = unwritten_targets.iter().map(|UnwrittenTarget { namespace, name }| {
            Series { labels: TargetLabels { namespace, target: name }.labels(), value: 1 }
        });
        writer.write_family(&definitions::STATUS_UNWRITTEN, unwritten)?;
        writer.write_gauge(&definitions::REVERTED, reverted)?;
        writer.write_gauge(&definitions::PAUSES, pauses)?;
        writer.write_gauge(&definitions::PAUSES_OVERDUE, pauses_overdue)?;

        writer.write_github(&forge)
    }
}

fn unix_seconds(time: Timestamp) -> u64 {
    u64::try_from(time.as_second()).unwrap_or_default()
}

/// One series of a gauge with `N` labels.
struct Series<'l, const N: usize> {
    labels: [(&'static str, &'l str); N],
    value: u64,
}

struct MetricWriter<'e, 'r>(&'e mut DescriptorEncoder<'r>);

impl MetricWriter<'_, '_> {
    fn write_gauge(&mut self, definition: &Definition, value: u64) -> fmt::Result {
        let gauge = ConstGauge::new(value);
        let help = definition.help_sentence();
        let name = definition.stem();
        gauge.encode(self.0.encode_descriptor(name, &help, None, gauge.metric_type())?)
    }

    fn write_counter(&mut self, definition: &Definition, value: u64) -> fmt::Result {
        let counter = ConstCounter::new(value);
        let help = definition.help_sentence();
        let name = definition.stem();
        counter.encode(self.0.encode_descriptor(name, &help, None, counter.metric_type())?)
    }

    fn write_family<'l, const N: usize>(
        &mut self,
        definition: &Definition,
        series: impl Iterator<Item = Series<'l, N>>,
    ) -> fmt::Result {
        let help = definition.help_sentence();
        let mut family =
            self.0.encode_descriptor(definition.name, &help, None, MetricType::Gauge)?;
        for Series { labels, value } in series {
            ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    /// Emits the counts of stalled targets. Every reason has a series, so that an alert sees it go
    /// from 0 to 1 instead of appearing.
    fn write_stalled(&mut self, targets: &[TargetSeries<'_>]) -> fmt::Result {
        let mut counts = BTreeMap::<_, u64>::new();
        for target in targets.iter().filter(|target| !target.stalled.is_empty()) {
            *counts.entry((target.namespace, target.stalled)).or_default() += 1;
        }

        let by_reason = StalledReason::ALL.iter().map(|reason| {
            let matching = counts.iter().filter(|((_, stalled), _)| *stalled == reason.as_str());
            let value = matching.map(|(_, count)| count).sum();
            Series { labels: [("reason", reason.as_str())], value }
        });
        self.write_family(&definitions::STALLED, by_reason)?;

        let by_namespace = counts.iter().map(|(&(namespace, reason), &count)| Series {
            labels: [("namespace", namespace), ("reason", reason)],
            value: count,
        });
        self.write_family(&definitions::STALLED_BY_NAMESPACE, by_namespace)
    }

    fn write_github(&mut self, sample: &ForgeSample) -> fmt::Result {
        let totals = &sample.totals;
        self.write_counter(&definitions::FORGE_POLLS, totals.polls)?;
        self.write_counter(&definitions::FORGE_REQUESTS, totals.requests)?;
        self.write_counter(&definitions::FORGE_NOT_MODIFIED, totals.not_modified)?;

        if let Some(quota) = &sample.quota {
            self.write_gauge(&definitions::FORGE_LIMIT, quota.limit)?;
            self.write_gauge(&definitions::FORGE_REMAINING, quota.remaining)?;
            self.write_gauge(&definitions::FORGE_RESET, unix_seconds(quota.reset))?;
        }
        if let Some(time) = totals.last_success {
            self.write_gauge(&definitions::FORGE_SUCCESS, unix_seconds(time))?;
        }
        Ok(())
    }

    fn write_rollback_failures(&mut self, rollbacks: &[Arc<Rollback>]) -> fmt::Result {
        let series = last_failures(rollbacks)
            .into_iter()
            .map(|(name, time)| Series { labels: name.labels(), value: unix_seconds(time) });
        self.write_family(&definitions::ROLLBACK_FAILURE, series)
    }
}
