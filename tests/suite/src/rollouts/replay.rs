//! Replays a recording. Each moment yields the facts that the operator judges, and the ground
//! truth, which comes from the pods alone.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use belay_engine::{
    judge::{PodFacts, RolloutFacts},
    slim,
    workload::{WorkloadKind, WorkloadObject},
};
use belay_testkit::objects::typed;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::{
    apps::v1::{Deployment, ReplicaSet},
    core::v1::Pod,
};
use kube::ResourceExt;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::{
    objects::{image_of, is_alive},
    recording::{Applied, Change, Moment, Recording, What},
};

/// How far a status may lag behind the pods. Also the resolution of Kubernetes timestamps.
pub const LAG: SignedDuration = SignedDuration::from_secs(1);

/// One rollout of a recording: from a write of an image to the next one.
#[derive(Debug, Clone)]
pub struct Rollout {
    pub applied: Applied,
    pub samples: Vec<Sample>,
    /// Whether another rollout followed.
    pub is_superseded: bool,
}

/// The state at one moment.
#[derive(Debug, Clone)]
pub struct Sample {
    pub at: Timestamp,
    /// Whether this moment is an event of the Deployment itself.
    pub is_write: bool,
    pub deployment: Deployment,
    /// What the engine reads from the Deployment and the pods. The images are the applied ones.
    pub facts: RolloutFacts,
    pub truth: Truth,
}

/// The ground truth from the pods, regardless of the Deployment's status.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Truth {
    /// `spec.replicas`.
    pub wanted: i32,
    /// `spec.paused`.
    pub is_paused: bool,
    /// Pods of the current template that have not terminated and are not being deleted.
    pub new: i32,
    /// New pods that have been ready for `minReadySeconds`.
    pub available: i32,
    /// Pods of other templates that have not terminated and are not being deleted.
    pub old: i32,
    /// How many available pods success requires.
    pub needed: i32,
}

impl Truth {
    /// Whether all pods are new, and enough of them available.
    pub fn has_succeeded(&self) -> bool {
        !self.is_paused
            && self.wanted > 0
            && self.old == 0
            && self.new >= self.needed
            && self.available >= self.needed
    }
}

impl Rollout {
    /// Whether `holds` was true at this sample or shortly before, within this rollout. If so, a
    /// status that reports it was correct when the controller computed it.
    pub fn was(&self, sample: usize, holds: impl Fn(&Truth) -> bool) -> bool {
        let Some(now) = self.samples.get(sample).map(|sample| sample.at) else { return false };
        // A state lasts until the next one, so the last one before the window counts as well.
        let mut until = now;
        for earlier in self.samples[..=sample].iter().rev() {
            if now.duration_since(until) > LAG {
                return false;
            }
            if holds(&earlier.truth) {
                return true;
            }
            until = earlier.at;
        }
        false
    }

    /// Whether the rollout succeeded in the end, without being superseded.
    pub fn ends_well(&self) -> bool {
        self.samples.last().is_some_and(|last| last.truth.has_succeeded())
    }
}

/// The rollouts of a recording, in order.
pub fn rollouts(recording: &Recording) -> Result<Vec<Rollout>> {
    let mut cluster = ClusterState::default();
    let mut rollouts: Vec<Rollout> = Vec::new();
    let mut needed = None;
    for moment in &recording.moments {
        match &moment.what {
            What::Applied(applied) => {
                if let Some(last) = rollouts.last_mut() {
                    last.is_superseded = true;
                }
                needed = None;
                rollouts.push(Rollout {
                    applied: applied.clone(),
                    samples: Vec::new(),
                    is_superseded: false,
                });
                continue;
            }
            What::Did(_) => {}
            What::Deployment(change) => cluster.deployments.see(change)?,
            What::ReplicaSet(change) => cluster.sets.see(change)?,
            What::Pod(change) => {
                cluster.pods.see(change)?;
                cluster.slim_pods.see(change)?;
            }
        }

        let Some(rollout) = rollouts.last_mut() else { continue };
        let Some(mut sample) = cluster.sample(moment, &rollout.applied, &mut needed) else {
            continue;
        };
        // The operator's watch also remembers how a pod's containers exited before.
        let earlier = rollout.samples.last().and_then(|last| last.facts.pods.as_deref());
        for pod in sample.facts.pods.iter_mut().flatten() {
            if let Some(earlier) =
                earlier.into_iter().flatten().find(|known| known.name == pod.name)
            {
                pod.keep_exits(earlier);
            }
        }
        rollout.samples.push(sample);
    }

    ensure!(
        rollouts.iter().all(|rollout| !rollout.samples.is_empty()),
        "a rollout without any event"
    );
    Ok(rollouts)
}

/// The current objects of one kind.
#[derive(Debug)]
struct ObjectStore<K>(BTreeMap<String, (Map<String, Value>, K)>);

impl<K> Default for ObjectStore<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: DeserializeOwned> ObjectStore<K> {
    fn see(&mut self, change: &Change) -> Result<()> {
        let name = &change.name;
        let before = self.0.remove(name);
        if change.gone {
            return Ok(());
        }

        let mut sections = before.map(|(sections, _)| sections).unwrap_or_default();
        for (section, value) in &change.sections {
            sections.insert(section.clone(), value.clone());
        }
        let mut object = sections.clone();
        let metadata = object.entry("metadata").or_insert_with(|| json!({}));
        metadata["name"] = json!(name);
        let object = typed(&Value::Object(object))
            .with_context(|| format!("read {name} of version {}", change.version))?;
        self.0.insert(name.clone(), (sections, object));
        Ok(())
    }

    fn all(&self) -> impl Iterator<Item = &K> {
        self.0.values().map(|(_, object)| object)
    }
}

/// The objects after the moments that have been replayed so far.
#[derive(Debug, Default)]
struct ClusterState {
    deployments: ObjectStore<Deployment>,
    sets: ObjectStore<ReplicaSet>,
    pods: ObjectStore<Pod>,
    /// The same pods, as the operator parses them.
    slim_pods: ObjectStore<slim::Pod>,
}

impl ClusterState {
    /// Returns `None` until the Deployment exists.
    fn sample(
        &self,
        moment: &Moment,
        applied: &Applied,
        needed: &mut Option<i32>,
    ) -> Option<Sample> {
        let deployment = self.deployments.all().next()?;
        let spec = deployment.spec.as_ref()?;
        // The hash of the ReplicaSet whose template is the Deployment's.
        let has_template = |set: &&ReplicaSet| {
            set.spec.as_ref().is_some_and(|set| set.template.as_ref() == Some(&spec.template))
        };
        let current = self.sets.all().find(has_template).and_then(hash);
        let is_new = |pod: &Pod| current.is_some() && hash(pod) == current;

        let wanted = spec.replicas.unwrap_or(1);
        if wanted > 0 {
            needed.get_or_insert(wanted);
        }
        let mut truth = Truth {
            wanted,
            is_paused: spec.paused == Some(true),
            needed: needed.unwrap_or(wanted).min(wanted).max(1),
            ..Truth::default()
        };

        let min_ready = SignedDuration::from_secs(spec.min_ready_seconds.unwrap_or(0).into());
        for pod in self.pods.all().filter(|pod| is_alive(pod)) {
            if !is_new(pod) {
                truth.old += 1;
                continue;
            }
            truth.new += 1;
            let is_available = ready_since(pod)
                .is_some_and(|since| min_ready.is_zero() || moment.at >= since + min_ready);
            truth.available += i32::from(is_available);
        }

        let pods = self.slim_pods.all().zip(self.pods.all());
        let facts = RolloutFacts {
            images_are_stored: image_of(deployment).as_ref() == Some(&applied.image),
            pods: Some(pods.map(|(slim, pod)| PodFacts::from_pod(slim, is_new(pod))).collect()),
            ..WorkloadObject::from_parts(
                WorkloadKind::Deployment,
                deployment.metadata.clone(),
                &serde_json::json!(deployment),
            )
            .rollout_facts()
        };
        let is_write = matches!(moment.what, What::Deployment(_));
        let deployment = deployment.clone();
        Some(Sample { at: moment.at, is_write, deployment, facts, truth })
    }
}

/// When a pod became ready, by its own timestamp; `None` if it is not ready.
fn ready_since(pod: &Pod) -> Option<Timestamp> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    let ready = conditions
        .iter()
        .find(|condition| condition.type_ == "Ready" && condition.status == "True")?;
    ready.last_transition_time.as_ref().map(|time| time.0)
}

/// The pod template hash, which a ReplicaSet shares with its pods.
fn hash<K: ResourceExt>(object: &K) -> Option<&str> {
    object.labels().get("pod-template-hash").map(String::as_str)
}
