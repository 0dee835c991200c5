//! The name, labels and help of every metric. Both the registry and the reference are built from
//! this.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Definition {
    /// The name as it is exposed, including any suffix.
    pub name: &'static str,
    pub kind: Kind,
    pub labels: &'static [&'static str],
    /// The help text, without a full stop.
    pub help: &'static str,
}

/// A Prometheus metric type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Counter,
    Gauge,
    Histogram,
}

impl Kind {
    /// The name in a `# TYPE` line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

impl Definition {
    /// Returns the name to register. The library appends `_total` and `_info` itself.
    pub(super) fn stem(&self) -> &'static str {
        let stem = self.name.strip_suffix("_total").or_else(|| self.name.strip_suffix("_info"));
        stem.unwrap_or(self.name)
    }

    /// Returns the help with the full stop that the library adds to each metric in its registry.
    /// It does not add one to the metrics that a collector writes at the time of a scrape.
    pub(super) fn help_sentence(&self) -> String {
        format!("{}.", self.help)
    }
}

const fn counter(
    name: &'static str,
    labels: &'static [&'static str],
    help: &'static str,
) -> Definition {
    Definition { name, kind: Kind::Counter, labels, help }
}

const fn gauge(
    name: &'static str,
    labels: &'static [&'static str],
    help: &'static str,
) -> Definition {
    Definition { name, kind: Kind::Gauge, labels, help }
}

const fn histogram(
    name: &'static str,
    labels: &'static [&'static str],
    help: &'static str,
) -> Definition {
    Definition { name, kind: Kind::Histogram, labels, help }
}

const ROLLBACK_LABELS: &[&str] = &["status", "namespace", "driver", "initiator_type"];

pub(super) const RECONCILES: Definition =
    counter("belay_reconcile_total", &["outcome"], "Reconciles, by outcome");
pub(super) const RECONCILE_DURATION: Definition = histogram(
    "belay_reconcile_duration_seconds",
    &[],
    "Duration of a reconcile, including its write",
);
pub(super) const WRITES: Definition = counter(
    "belay_write_total",
    &["kind", "outcome"],
    "Writes to the API server, including rejected ones",
);
pub(super) const VERDICTS: Definition = counter(
    "belay_release_ended_total",
    &["verdict"],
    "Times that a version ran until it was judged or replaced",
);
pub(super) const ROLLBACKS: Definition =
    counter("belay_rollback_terminal_total", ROLLBACK_LABELS, "Finished Rollbacks");
pub(super) const ROLLBACK_DURATION: Definition = histogram(
    "belay_rollback_completion_duration_seconds",
    ROLLBACK_LABELS,
    "Time from the start of a Rollback to its end",
);
pub(super) const ROLLBACK_RETRIES: Definition =
    histogram("belay_rollback_retry_count", ROLLBACK_LABELS, "Retries of each finished Rollback");
pub(super) const IMAGE_CHECKS: Definition =
    counter("belay_registry_checks_total", &["category"], "Image checks, by result");
pub(super) const TUGS_OF_WAR: Definition = counter(
    "belay_tug_of_war_total",
    &[],
    "Times that a target stalled because another field manager kept restoring its own image",
);
pub(super) const NOTIFICATIONS: Definition = counter(
    "belay_notifications_total",
    &["webhook", "outcome"],
    "Events for a webhook, by outcome: delivered or dropped",
);
pub(super) const PAUSES: Definition =
    gauge("belay_pauses", &[], "ScaledObjects that this operator has paused");
pub(super) const PAUSES_OVERDUE: Definition =
    gauge("belay_pauses_overdue", &[], "Expired pauses of ScaledObjects, by any Belay operator");
pub(super) const PAUSE_PROOFS: Definition = counter(
    "belay_pause_proofs_total",
    &["outcome"],
    "Checks that a pause took effect (proven, unproven), or that autoscaling resumed after it \
     (resumed, resume-unproven)",
);
pub(super) const PAUSE_PROOF_SECONDS: Definition = histogram(
    "belay_pause_proof_duration_seconds",
    &[],
    "Time from pausing a ScaledObject to applying the image",
);
pub(super) const BUILD: Definition =
    gauge("belay_build_info", &["version"], "Version of the operator; always 1");
pub(super) const LEADER: Definition =
    gauge("belay_leader", &[], "1 while this replica holds the Lease and may write, otherwise 0");
pub(super) const TARGETS: Definition = gauge("belay_targets", &[], "Followed targets");
pub(super) const TARGET: Definition = gauge(
    "belay_target_info",
    &[
        "namespace",
        "workload_namespace",
        "target",
        "version",
        "state",
        "stalled",
        "reverted",
        "next",
        "gate",
    ],
    "1 for each target that has a workload. `next` is a version that waits, and `gate` says why. \
     `workload_namespace` repeats `namespace`, which a scrape may overwrite",
);
pub(super) const ROLLBACK_FAILURE: Definition = gauge(
    "belay_rollback_last_failure_timestamp_seconds",
    &["namespace", "workload_namespace", "target"],
    "When a target's Rollback last failed or timed out, or an automatic one was rejected",
);
pub(super) const STATUS_UNWRITTEN: Definition = gauge(
    "belay_target_status_unwritten",
    &["namespace", "workload_namespace", "target"],
    "1 for each target whose status is out of date, because the operator cannot write it",
);
pub(super) const STALLED: Definition =
    gauge("belay_targets_stalled", &["reason"], "Stalled targets, by reason");
pub(super) const STALLED_BY_NAMESPACE: Definition = gauge(
    "belay_namespace_targets_stalled",
    &["namespace", "reason"],
    "Stalled targets, by namespace and reason; absent where there are none",
);
pub(super) const REVERTED: Definition = gauge(
    "belay_targets_reverted",
    &[],
    "Targets that run an older image which Helm or a person put back, while the newer release is \
     blocked",
);
pub(super) const FORGE_POLLS: Definition =
    counter("belay_forge_polls_total", &[], "Polls of repositories");
pub(super) const FORGE_REQUESTS: Definition =
    counter("belay_forge_requests_total", &[], "Requests that GitHub answered");
pub(super) const FORGE_NOT_MODIFIED: Definition = counter(
    "belay_forge_not_modified_total",
    &[],
    "Requests that GitHub answered with 304, which do not count against the rate limit",
);
pub(super) const FORGE_LIMIT: Definition = gauge(
    "belay_forge_budget_limit",
    &[],
    "GitHub's rate limit in requests per hour; absent until GitHub reports it",
);
pub(super) const FORGE_REMAINING: Definition = gauge(
    "belay_forge_budget_remaining",
    &[],
    "Requests left in GitHub's rate limit; absent until GitHub reports it",
);
pub(super) const FORGE_RESET: Definition = gauge(
    "belay_forge_budget_reset_timestamp_seconds",
    &[],
    "When GitHub's rate limit resets; absent until GitHub reports it",
);
pub(super) const FORGE_SUCCESS: Definition = gauge(
    "belay_forge_last_success_timestamp_seconds",
    &[],
    "When a repository was last read successfully; absent before the first time",
);

/// All metrics, in the order of the reference.
pub const ALL: [&Definition; 30] = [
    &TARGET,
    &VERDICTS,
    &ROLLBACKS,
    &ROLLBACK_FAILURE,
    &ROLLBACK_DURATION,
    &ROLLBACK_RETRIES,
    &TARGETS,
    &STATUS_UNWRITTEN,
    &STALLED,
    &STALLED_BY_NAMESPACE,
    &REVERTED,
    &TUGS_OF_WAR,
    &PAUSES,
    &PAUSES_OVERDUE,
    &PAUSE_PROOFS,
    &PAUSE_PROOF_SECONDS,
    &RECONCILES,
    &RECONCILE_DURATION,
    &WRITES,
    &FORGE_POLLS,
    &FORGE_REQUESTS,
    &FORGE_NOT_MODIFIED,
    &FORGE_LIMIT,
    &FORGE_REMAINING,
    &FORGE_RESET,
    &FORGE_SUCCESS,
    &IMAGE_CHECKS,
    &NOTIFICATIONS,
    &LEADER,
    &BUILD,
];
