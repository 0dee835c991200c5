//! The operator's metrics.
//!
//! Counters and histograms are updated as things happen. Gauges, such as the number of targets, are
//! sampled at scrape time. A counter's labels have bounded cardinality: values come from fixed
//! sets, and the number of namespaces is capped. A gauge's series end with their objects.

mod definitions;
mod labels;
mod sample;
mod targets;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use belay_adapters::notify;
use belay_api::{
    NamedValue as _,
    reasons::SucceededReason,
    release::Verdict,
    rollback::{Driver, InitiatorType},
};
use prometheus_client::{
    encoding::prometheus_text,
    metrics::{
        counter::Counter,
        family::{Family, MetricConstructor},
        histogram::Histogram,
        info::Info,
    },
    registry::{Metric, Registry},
};

pub use self::{
    definitions::{ALL, Definition, Kind},
    sample::{ForgeSample, Sample, UnwrittenTarget},
};
use self::{
    labels::{Labels, NamespaceLabels, RollbackLabels},
    sample::Sampler,
};

/// The buckets range from a reconcile of cached data to one that waits for a slow API server.
const RECONCILE_BUCKETS: [f64; 9] = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0];
/// The buckets range from five seconds to one hour.
const COMPLETION_BUCKETS: [f64; 9] = [5.0, 15.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0];
/// The buckets end at 30 s, when the operator stops waiting for a pause to take effect.
const PAUSE_PROOF_BUCKETS: [f64; 8] = [0.1, 0.25, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0];
/// Most Rollbacks have at most three attempts, and thus two retries.
const RETRY_BUCKETS: [f64; 4] = [0.0, 1.0, 2.0, 3.0];

/// All metrics of the operator.
pub struct Metrics {
    registry: Registry,
    reconciles: Family<Labels<1>, Counter>,
    reconcile_duration: Histogram,
    writes: Family<Labels<2>, Counter>,
    verdicts: Family<Labels<1>, Counter>,
    rollbacks: Family<RollbackLabels, Counter>,
    rollback_durations: Family<RollbackLabels, Histogram, Buckets>,
    rollback_retries: Family<RollbackLabels, Histogram, Buckets>,
    image_checks: Family<Labels<1>, Counter>,
    /// Webhook names come from the configuration, so this label has few values.
    notifications: Family<[(&'static str, String); 2], Counter>,
    tugs_of_war: Counter,
    pause_proofs: Family<Labels<1>, Counter>,
    pause_proof_duration: Histogram,
    namespaces: NamespaceLabels,
    sampler: Arc<OnceLock<Sampler>>,
}

/// Constructs histograms with these upper bounds.
#[derive(Debug, Clone, Copy)]
struct Buckets(&'static [f64]);

impl MetricConstructor<Histogram> for Buckets {
    fn new_metric(&self) -> Histogram {
        Histogram::new(self.0.iter().copied())
    }
}

fn register(registry: &mut Registry, definition: &Definition, metric: impl Metric) {
    registry.register(definition.stem(), definition.help, metric);
}

impl Metrics {
    pub fn new() -> Self {
        let mut metrics = Self {
            registry: Registry::default(),
            reconciles: Family::default(),
            reconcile_duration: Buckets(&RECONCILE_BUCKETS).new_metric(),
            writes: Family::default(),
            verdicts: Family::default(),
            rollbacks: Family::default(),
            rollback_durations: Family::new_with_constructor(Buckets(&COMPLETION_BUCKETS)),
            rollback_retries: Family::new_with_constructor(Buckets(&RETRY_BUCKETS)),
            image_checks: Family::default(),
            notifications: Family::default(),
            tugs_of_war: Counter::default(),
            pause_proofs: Family::default(),
            pause_proof_duration: Buckets(&PAUSE_PROOF_BUCKETS).new_metric(),
            namespaces: NamespaceLabels::default(),
            sampler: Arc::default(),
        };
        metrics.register_all();
        metrics
    }

    fn register_all(&mut self) {
        let registry = &mut self.registry;
        register(registry, &definitions::RECONCILES, self.reconciles.clone());
        register(registry, &definitions::RECONCILE_DURATION, self.reconcile_duration.clone());
        register(registry, &definitions::WRITES, self.writes.clone());
        register(registry, &definitions::VERDICTS, self.verdicts.clone());
        register(registry, &definitions::ROLLBACKS, self.rollbacks.clone());
        register(registry, &definitions::ROLLBACK_DURATION, self.rollback_durations.clone());
        register(registry, &definitions::ROLLBACK_RETRIES, self.rollback_retries.clone());
        register(registry, &definitions::IMAGE_CHECKS, self.image_checks.clone());
        register(registry, &definitions::NOTIFICATIONS, self.notifications.clone());
        register(registry, &definitions::TUGS_OF_WAR, self.tugs_of_war.clone());
        register(registry, &definitions::PAUSE_PROOFS, self.pause_proofs.clone());
        register(registry, &definitions::PAUSE_PROOF_SECONDS, self.pause_proof_duration.clone());
        let version = [("version", env!("CARGO_PKG_VERSION"))];
        register(registry, &definitions::BUILD, Info::new(version));
        registry.register_collector(Box::new(sample::SampleCollector(Arc::clone(&self.sampler))));
    }

    /// Sets the function that samples the gauges at scrape time. Only the first call has an effect.
    pub fn set_sampler(&self, sample: impl Fn() -> Sample + Send + Sync + 'static) {
        // Only a second call fails, and it is safe to ignore.
        let _ = self.sampler.set(Sampler(Box::new(sample)));
    }

    /// Records a reconcile, with the label of its outcome.
    pub fn record_reconcile(&self, outcome: &'static str, duration: Duration) {
        self.reconciles.get_or_create(&[("outcome", outcome)]).inc();
        self.reconcile_duration.observe(duration.as_secs_f64());
    }

    /// Records a write, successful or not.
    pub fn record_write(&self, kind: &'static str, outcome: &'static str) {
        self.writes.get_or_create(&[("kind", kind), ("outcome", outcome)]).inc();
    }

    /// Records that a Release's activation ended or got its verdict.
    pub fn record_verdict(&self, verdict: Verdict) {
        self.verdicts.get_or_create(&[("verdict", verdict.as_str())]).inc();
    }

    /// Records a finished Rollback.
    pub fn record_rollback(&self, rollback: &FinishedRollback<'_>) {
        let labels = RollbackLabels {
            status: rollback.status.as_str(),
            namespace: self.namespaces.label(rollback.namespace),
            driver: rollback.driver.as_str(),
            initiator_type: rollback.initiator.as_str(),
        };

        self.rollbacks.get_or_create(&labels).inc();
        let duration = self.rollback_durations.get_or_create(&labels);
        duration.observe(rollback.completion.as_secs_f64());
        self.rollback_retries.get_or_create(&labels).observe(f64::from(rollback.retries));
    }

    /// Records an image check and the category of its result.
    pub fn record_image_check(&self, category: &'static str) {
        self.image_checks.get_or_create(&[("category", category)]).inc();
    }

    /// Records that a target stalled with `TugOfWar`.
    pub fn record_tug_of_war(&self) {
        self.tugs_of_war.inc();
    }

    /// Records that events for a webhook were delivered or dropped.
    pub fn record_notifications(
        &self,
        webhook: &str,
        outcome: notify::DeliveryOutcome,
        events: usize,
    ) {
        let labels = [("webhook", webhook.to_owned()), ("outcome", outcome.as_str().to_owned())];
        self.notifications.get_or_create(&labels).inc_by(events as u64);
    }

    /// Records whether a pause or a resume was confirmed in time.
    pub fn record_pause_proof(&self, outcome: PauseProof) {
        let outcome = outcome.as_str();
        self.pause_proofs.get_or_create(&[("outcome", outcome)]).inc();
    }

    /// Records the time from claiming a pause to applying the image.
    pub fn record_pause_proof_duration(&self, duration: Duration) {
        self.pause_proof_duration.observe(duration.as_secs_f64());
    }

    /// Encodes the metrics in the Prometheus text format, [`Metrics::CONTENT_TYPE`].
    pub fn encode(&self) -> String {
        let mut text = String::new();
        // Writing to a String cannot fail. If a metric cannot be encoded, serve the rest.
        let _ = prometheus_text::encode(&mut text, &self.registry);
        text
    }

    /// The content type of [`Metrics::encode`].
    pub const CONTENT_TYPE: &'static str = prometheus_text::CONTENT_TYPE;
}

/// Whether KEDA was seen to act after Belay paused or resumed a ScaledObject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PauseProof {
    /// The pause took effect.
    Proven,
    /// The pause was not seen to take effect in time.
    Unproven,
    /// Autoscaling resumed.
    Resumed,
    /// Autoscaling was not seen to resume in time.
    ResumeUnproven,
}

impl PauseProof {
    fn as_str(self) -> &'static str {
        match self {
            Self::Proven => "proven",
            Self::Unproven => "unproven",
            Self::Resumed => "resumed",
            Self::ResumeUnproven => "resume-unproven",
        }
    }
}

/// A finished Rollback.
#[derive(Debug, Clone, Copy)]
pub struct FinishedRollback<'a> {
    /// The reason of its `Succeeded` condition.
    pub status: SucceededReason,
    pub namespace: &'a str,
    pub driver: Driver,
    /// Who started it.
    pub initiator: InitiatorType,
    /// The time from its start to its end.
    pub completion: Duration,
    /// Attempts after the first.
    pub retries: u32,
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests;
