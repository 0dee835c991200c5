//! Follows the rollouts that a Helm rollback has begun. That needs no operator.

use std::{collections::BTreeSet, time::Duration};

use belay_api::shell::quote;
use belay_engine::{
    judge::{KindFacts, RolloutFacts},
    observed::WorkloadFacts,
    workload::{REVISION_LABEL, WorkloadKind},
};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams},
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use crate::{
    Cluster, Error, Session,
    facts::{helm::revisions::Revision, live::parse_workload, snapshot::selector_of},
    read::api::workload_resource,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The Deployments and StatefulSets of a revision whose pods do not all serve yet.
pub(crate) struct Rollouts<'a> {
    cluster: &'a Cluster,
    waiting: Vec<(WorkloadKind, &'a str, &'a str)>,
    /// The commands that have been printed.
    printed: BTreeSet<String>,
    /// One for each workload that is no longer waited for, although its pods are not all new.
    warnings: Vec<String>,
    timer: Interval,
}

impl<'a> Rollouts<'a> {
    pub(crate) fn new(cluster: &'a Cluster, revision: &'a Revision) -> Self {
        let mut timer = interval_at(Instant::now() + POLL_INTERVAL, POLL_INTERVAL);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);

        let mut waiting = revision.workloads();
        waiting.retain(|(kind, ..)| *kind != WorkloadKind::CronJob);
        Self { cluster, waiting, printed: BTreeSet::new(), warnings: Vec::new(), timer }
    }

    pub(crate) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Reads the workloads after a moment, and names the pods that hold a rollout up. Returns
    /// whether all rollouts have ended.
    pub(crate) async fn check(&mut self, session: &mut Session<'_>) -> Result<bool, Error> {
        self.timer.tick().await;

        let mut waiting = Vec::new();
        for &(kind, namespace, name) in &self.waiting {
            let read = self.cluster.get(&workload_resource(kind), Some(namespace), name).await;
            // A failed read is tried again.
            let Ok(Some(workload)) = read else {
                waiting.extend(read.is_err().then_some((kind, namespace, name)));
                continue;
            };

            let release_key = "";
            let rollout =
                WorkloadFacts::from_object(&parse_workload(&workload), release_key).rollout;
            if rollout.is_settled() {
                continue;
            }
            if let Some(why) = why_standing_still(&rollout) {
                let kind = kind.as_str();
                self.warnings.push(format!("the {kind} {name} may keep its pods, because {why}"));
                continue;
            }
            waiting.push((kind, namespace, name));

            for pod in self.find_stuck_pods(&workload, &rollout).await {
                let arguments = format!("delete pod {} -n {}", quote(&pod), quote(namespace));
                let command = self.cluster.flags.kubectl(arguments);
                if self.printed.insert(command.clone()) {
                    session.out.print_note(format!(
                        "hint: the StatefulSet {name} waits for an unready pod that it does \
                         not replace: {command}"
                    ))?;
                }
            }
        }
        self.waiting = waiting;
        Ok(self.waiting.is_empty())
    }

    /// The unready pods of a StatefulSet's previous template. There are none if the read fails.
    async fn find_stuck_pods(
        &self,
        workload: &DynamicObject,
        rollout: &RolloutFacts,
    ) -> Vec<String> {
        let KindFacts::StatefulSet(set) = &rollout.kind else { return Vec::new() };
        let (Ok(selector), true) = (selector_of(workload), rollout.is_observed()) else {
            return Vec::new();
        };
        let api = self.cluster.namespaced::<Pod>(&workload.namespace().unwrap_or_default());
        let params = ListParams::default().labels_from(&selector);
        let pods = self.cluster.request("list pods", api.list(&params)).await;

        let stuck = pods.into_iter().flatten().filter(|pod| {
            let conditions =
                pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
            let is_ready = conditions
                .into_iter()
                .any(|condition| condition.type_ == "Ready" && condition.status == "True");
            !is_ready
                && pod.metadata.deletion_timestamp.is_none()
                && pod
                    .owner_references()
                    .iter()
                    .any(|owner| Some(&owner.uid) == workload.metadata.uid.as_ref())
                && pod.labels().get(REVISION_LABEL) != Some(&set.update_revision)
        });
        stuck.map(|pod| pod.name_any()).collect()
    }
}

/// Why Kubernetes is not going to replace all pods, if so.
fn why_standing_still(rollout: &RolloutFacts) -> Option<&'static str> {
    match &rollout.kind {
        KindFacts::StatefulSet(set) => {
            set.unsupported_strategy.as_ref().map(|_| "it has a partition or the strategy OnDelete")
        }
        _ => rollout.paused.then_some("its rollout is paused"),
    }
}
