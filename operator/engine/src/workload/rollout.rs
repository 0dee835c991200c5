//! Maps the spec and status of each kind to the facts that a rollout is judged by.

use belay_api::conditions::ConditionStatus;
use jiff::Timestamp;
use k8s_openapi::{
    api::apps::v1::DeploymentCondition, apimachinery::pkg::util::intstr::IntOrString,
};

use super::{WorkloadKind, WorkloadObject};
use crate::judge::{
    Availability, KindFacts, ProgressingFacts, ReplicaFailure, RolloutFacts, StatefulSetFacts,
};

impl WorkloadObject {
    /// Reads the state of its rollout. The caller adds the pods, and whether the images are the
    /// stored ones.
    pub fn rollout_facts(&self) -> RolloutFacts {
        let generation = self.metadata.generation.unwrap_or_default();
        let counts = RolloutFacts {
            generation,
            observed_generation: self.status.observed_generation,
            // The API server's default.
            desired_replicas: self.spec.replicas.unwrap_or(1),
            replicas: self.status.replicas,
            updated: self.status.updated_replicas,
            available: self.status.available_replicas,
            ..RolloutFacts::default()
        };
        match self.kind {
            WorkloadKind::Deployment => self.deployment_facts(counts),
            WorkloadKind::StatefulSet => self.stateful_set_facts(counts),
            WorkloadKind::CronJob => RolloutFacts {
                generation,
                // A CronJob's status has no `observedGeneration`, and there is no rollout to wait
                // for.
                observed_generation: generation,
                kind: KindFacts::CronJob,
                ..RolloutFacts::default()
            },
            // The operator never reads one.
            WorkloadKind::DaemonSet => counts,
        }
    }

    fn deployment_facts(&self, counts: RolloutFacts) -> RolloutFacts {
        let max_unavailable = self.max_unavailable().unwrap_or_default();
        let progressing = self.condition("Progressing").map(|condition| ProgressingFacts {
            reason: condition.reason.clone().unwrap_or_default(),
            last_update: condition.last_update_time.as_ref().map(|time| time.0),
        });

        RolloutFacts {
            paused: self.spec.paused,
            recreates: self.spec.strategy.type_.as_deref() == Some("Recreate"),
            max_unavailable,
            progressing,
            progress_deadline: self.spec.progress_deadline_seconds,
            replica_failure: self.replica_failure(),
            availability: self.deployment_availability(&counts, max_unavailable),
            ..counts
        }
    }

    fn deployment_availability(
        &self,
        counts: &RolloutFacts,
        max_unavailable: i32,
    ) -> Option<Availability> {
        let condition = self.condition("Available")?;
        if counts.desired_replicas == 0 {
            return Some(Availability { available: true, since: None });
        }

        let changed = condition.last_transition_time.as_ref().map(|time| time.0);
        if max_unavailable < counts.desired_replicas {
            let available = ConditionStatus::from_text(&condition.status) == ConditionStatus::True;
            return Some(Availability { available, since: changed });
        }

        // The strategy allows every pod to be unavailable, so the condition is always True.
        let since = self.status_written().or(changed);
        Some(Availability { available: counts.available > 0, since })
    }

    fn replica_failure(&self) -> Option<ReplicaFailure> {
        let condition = self.condition("ReplicaFailure")?;
        if ConditionStatus::from_text(&condition.status) != ConditionStatus::True {
            return None;
        }
        Some(ReplicaFailure {
            reason: condition.reason.clone().unwrap_or_default(),
            message: condition.message.clone().unwrap_or_default(),
        })
    }

    fn stateful_set_facts(&self, counts: RolloutFacts) -> RolloutFacts {
        let strategy = &self.spec.update_strategy;
        let is_recreated = strategy.type_.as_deref() == Some("Recreate");
        let unsupported_strategy = self.unsupported_strategy();

        // The API server drops `maxUnavailable` if its feature gate is off, so a value that is
        // present is in effect.
        let configured =
            strategy.rolling_update.as_ref().and_then(|update| update.max_unavailable.as_ref());
        // It is rounded down to whole pods, and is at least one.
        let max_unavailable =
            self.hundredths_of_a_pod(configured).map_or(1, |hundredths| (hundredths / 100).max(1));

        // Pods that a scale-out has not created yet do not count as unavailable.
        let needed =
            counts.desired_replicas.min(counts.replicas).saturating_sub(max_unavailable).max(1);
        let available = counts.desired_replicas == 0 || counts.available >= needed;
        let grace = self.spec.pod().and_then(|pod| pod.termination_grace_period_seconds);

        RolloutFacts {
            // Such a strategy holds a rollout as `spec.paused` does, so no deadline may run.
            paused: unsupported_strategy.is_some(),
            max_unavailable: if is_recreated { 0 } else { max_unavailable },
            recreates: is_recreated,
            availability: Some(Availability { available, since: self.status_written() }),
            kind: KindFacts::StatefulSet(StatefulSetFacts {
                update_revision: self.status.update_revision.clone(),
                is_complete: self.status.current_revision == self.status.update_revision,
                is_ordered: !is_recreated
                    && self.spec.pod_management_policy.as_deref() != Some("Parallel"),
                min_ready_seconds: self.spec.min_ready_seconds.max(0).into(),
                grace_seconds: grace.unwrap_or_default().max(0),
                unsupported_strategy,
            }),
            ..counts
        }
    }

    /// Describes the setting that keeps a StatefulSet's new template from reaching all its pods.
    fn unsupported_strategy(&self) -> Option<String> {
        let strategy = &self.spec.update_strategy;
        if let Some(other) = strategy.type_.as_deref()
            && !matches!(other, "RollingUpdate" | "Recreate")
        {
            return Some(format!("spec.updateStrategy.type is {other}"));
        }

        let partition = strategy.rolling_update.as_ref()?.partition?;
        if partition <= 0 {
            return None;
        }
        Some(format!("spec.updateStrategy.rollingUpdate.partition is {partition}"))
    }

    fn condition(&self, condition_type: &str) -> Option<&DeploymentCondition> {
        self.status.conditions.as_ref()?.iter().find(|condition| condition.type_ == condition_type)
    }

    /// The `maxUnavailable` of a Deployment, as its controller computes it: rounded down, but 1 if
    /// no surge is allowed either.
    fn max_unavailable(&self) -> Option<i32> {
        let update = self.spec.strategy.rolling_update.as_ref()?;
        let pods = self.hundredths_of_a_pod(update.max_unavailable.as_ref())? / 100;
        let allows_no_surge = self.hundredths_of_a_pod(update.max_surge.as_ref()) == Some(0);
        if allows_no_surge { Some(pods.max(1)) } else { Some(pods.max(0)) }
    }

    /// A number of pods or a percentage of the replicas, in hundredths of a pod. Nothing is rounded
    /// in that unit, so a small percentage can still be told from zero.
    fn hundredths_of_a_pod(&self, value: Option<&IntOrString>) -> Option<i32> {
        match value? {
            IntOrString::Int(pods) => pods.checked_mul(100),
            IntOrString::String(text) => {
                let percent: i32 = text.strip_suffix('%')?.parse().ok()?;
                percent.checked_mul(self.spec.replicas?)
            }
        }
    }

    /// When the status was last written. The replica counts have not changed since then.
    fn status_written(&self) -> Option<Timestamp> {
        let entries = self.metadata.managed_fields.iter().flatten();
        entries
            .filter(|entry| entry.subresource.as_deref() == Some("status"))
            .filter_map(|entry| Some(entry.time.as_ref()?.0))
            .max()
    }
}
