//! Models a Deployment, the kubelet, and the Deployment controller with the real one's steps.

use std::collections::{BTreeMap, BTreeSet};

use belay_engine::{
    annotations::ContainerName,
    judge::{ContainerFacts, Facts, KindFacts, PodFacts, ProgressingFacts},
    observed::{ContainerState, WorkloadFacts},
    workload::WorkloadKind,
};

use crate::{
    namespace::HOUR,
    world::{World, at, held, live, origin},
};

/// A pod, with the template that it was created from.
#[derive(Debug, Clone)]
pub(crate) struct Pod {
    pub(crate) name: String,
    images: Vec<String>,
    /// The same, with the digest that a fixed tag had when the pod was created.
    pulled: Vec<String>,
    env: u32,
    created: i64,
    pub(crate) ready: bool,
    waiting: Option<&'static str>,
    restarts: i32,
    has_node: bool,
}

impl Pod {
    pub(crate) fn runs(&self, image: &str) -> bool {
        origin(&self.pulled[0]) == origin(image)
    }
}

/// A container of the pod template, with its image's field managers and their timestamps.
#[derive(Debug, Clone)]
pub(crate) struct Part {
    pub(crate) name: ContainerName,
    pub(crate) image: String,
    pub(crate) owners: BTreeMap<String, i64>,
}

#[derive(Debug, Clone)]
pub(crate) struct Deployment {
    /// A CronJob has no rollout, so the plan ignores its counts and pods.
    pub(crate) kind: WorkloadKind,
    pub(crate) uid: u32,
    pub(crate) version: u64,
    pub(crate) created: i64,
    pub(crate) generation: i64,
    pub(crate) containers: Vec<Part>,
    /// Stands for the rest of the pod template.
    pub(crate) env: u32,
    pub(crate) release: Option<String>,
    pub(crate) release_by: BTreeSet<String>,
    /// When Belay last wrote that annotation.
    pub(crate) released_at: i64,
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) wanted: i32,
    pub(crate) paused: bool,
    pub(crate) observed_generation: i64,
    pub(crate) replicas: i32,
    pub(crate) updated: i32,
    pub(crate) available: i32,
    /// A StatefulSet has no condition `Progressing`.
    pub(crate) reports_progress: bool,
    reason: &'static str,
    last_update: i64,
    pub(crate) pods: Vec<Pod>,
    /// When the last pod of each image was deleted.
    ended: BTreeMap<String, i64>,
}

fn count(pods: &[Pod], holds: impl Fn(&Pod) -> bool) -> i32 {
    i32::try_from(pods.iter().filter(|pod| holds(pod)).count()).unwrap()
}

impl Deployment {
    /// Builds a Deployment that Helm installed.
    pub(crate) fn of(containers: &[(&str, &str)], created: i64) -> Self {
        let part = |(name, image): &(&str, &str)| Part {
            name: name.parse().unwrap(),
            image: (*image).to_owned(),
            owners: BTreeMap::from([("helm".to_owned(), created)]),
        };
        let annotations = BTreeMap::from([
            ("belay.dev/repo".to_owned(), "acme/web".to_owned()),
            ("belay.dev/bake".to_owned(), "60s".to_owned()),
        ]);
        Self {
            kind: WorkloadKind::Deployment,
            uid: 1,
            version: 1,
            created,
            generation: 1,
            containers: containers.iter().map(part).collect(),
            env: 0,
            release: None,
            release_by: BTreeSet::new(),
            released_at: 0,
            annotations,
            wanted: 2,
            paused: false,
            observed_generation: 0,
            replicas: 0,
            updated: 0,
            available: 0,
            reports_progress: true,
            reason: "NewReplicaSetCreated",
            last_update: created,
            pods: Vec::new(),
            ended: BTreeMap::new(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.annotations.get("belay.dev/target").map_or("web", String::as_str)
    }

    pub(crate) fn uid(&self) -> String {
        format!("{}-{}", self.name(), self.uid)
    }

    pub(crate) fn is_new(&self, pod: &Pod) -> bool {
        pod.env == self.env
            && pod.images.len() == self.containers.len()
            && pod.images.iter().zip(&self.containers).all(|(one, part)| *one == part.image)
    }

    fn numbers(&self) -> (i32, i32, i32) {
        let all = count(&self.pods, |_| true);
        (all, count(&self.pods, |pod| self.is_new(pod)), count(&self.pods, |pod| pod.ready))
    }

    /// The patch number of an image's version selects how its pods behave.
    fn behaviour(image: &str) -> Option<&'static str> {
        match image.rsplit('.').next()?.parse::<u32>().ok()? % 10 {
            3 => Some("ImagePullBackOff"),
            5 => Some("CrashLoopBackOff"),
            7 => Some("Pending"),
            _ => None,
        }
    }

    pub(crate) fn facts(&self) -> WorkloadFacts {
        let mut annotations = self.annotations.clone();
        if let Some(release) = &self.release {
            annotations.insert("belay.dev/release".to_owned(), release.clone());
        }
        let state = |part: &Part| ContainerState {
            live: live(&part.name, &part.image),
            held_by: part.owners.iter().map(|(manager, time)| held(manager, *time)).collect(),
        };
        WorkloadFacts {
            api_version: self.kind.api_version().to_owned(),
            kind: self.kind.to_string(),
            name: self.name().to_owned(),
            uid: self.uid(),
            resource_version: self.version.to_string(),
            created: at(self.created),
            deleting: false,
            annotations,
            annotation_held_by: self
                .release_by
                .iter()
                .map(|manager| held(manager, self.released_at))
                .collect(),
            containers: self.containers.iter().map(state).collect(),
            rollout: Facts {
                max_unavailable: 0,
                generation: self.generation,
                observed_generation: self.observed_generation,
                images_are_stored: false,
                paused: self.paused,
                wanted: self.wanted,
                replicas: self.replicas,
                updated: self.updated,
                available: self.available,
                progressing: self.reports_progress.then(|| ProgressingFacts {
                    reason: self.reason.to_owned(),
                    last_update: Some(at(self.last_update)),
                }),
                progress_deadline: Some(600),
                kind: if self.kind == WorkloadKind::CronJob {
                    KindFacts::CronJob
                } else {
                    KindFacts::default()
                },
                ..Facts::default()
            },
        }
    }

    pub(crate) fn pod_facts(&self) -> Vec<PodFacts> {
        let pending = |pod: &Pod| PodFacts {
            name: pod.name.clone(),
            is_new: self.is_new(pod),
            created: at(pod.created),
            unschedulable: (!pod.has_node).then(|| "0/2 nodes are available".to_owned()),
            ..PodFacts::default()
        };
        let started = |pod: &Pod| PodFacts {
            started: Some(at(pod.created)),
            ready: pod.ready,
            containers: vec![ContainerFacts {
                waiting: pod.waiting.map(ToOwned::to_owned),
                message: pod.waiting.map(|_| "manifest unknown".to_owned()),
                restarts: pod.restarts,
                pulled: pod.ready,
                digest: pod.pulled[0].split_once('@').map(|(_, digest)| digest.to_owned()),
                ready: pod.ready,
                running: pod.waiting.is_none(),
                ..ContainerFacts::new(self.containers[0].name.clone())
            }],
            ..pending(pod)
        };
        self.pods.iter().map(|pod| if pod.has_node { started(pod) } else { pending(pod) }).collect()
    }
}

impl World {
    /// The Deployment controller observes the current generation.
    pub(crate) fn controller_observes(&mut self) -> bool {
        let deployment = &mut self.deployment;
        if deployment.observed_generation >= deployment.generation {
            return false;
        }
        deployment.observed_generation = deployment.generation;
        self.count();
        self.touch(false);
        true
    }

    /// The Deployment controller writes the status.
    pub(crate) fn count(&mut self) -> bool {
        let (replicas, updated, available) = self.deployment.numbers();
        let deployment = &mut self.deployment;
        let old = (deployment.replicas, deployment.updated, deployment.available);
        let has_changed = old != (replicas, updated, available);
        // Scaling alone leaves a finished rollout complete.
        let is_scaled =
            deployment.reason == "NewReplicaSetAvailable" && replicas == updated && updated > 0;
        if has_changed && !is_scaled {
            deployment.last_update = self.now;
            deployment.reason = "ReplicaSetUpdated";
        }
        (deployment.replicas, deployment.updated, deployment.available) =
            (replicas, updated, available);
        if updated == deployment.wanted && replicas == updated && available == updated {
            deployment.reason = "NewReplicaSetAvailable";
        } else if self.now >= deployment.last_update + 600
            && deployment.reason == "ReplicaSetUpdated"
        {
            deployment.reason = "ProgressDeadlineExceeded";
            deployment.last_update = self.now;
        }
        has_changed
    }

    /// The Deployment controller creates or deletes one pod, with `maxSurge: 1` and
    /// `maxUnavailable: 0`.
    pub(crate) fn controller_acts(&mut self) -> bool {
        let (replicas, updated, available) = self.deployment.numbers();
        let deployment = &self.deployment;
        let wanted = deployment.wanted;
        let surplus = if replicas > wanted || deployment.paused {
            let find = |holds: &dyn Fn(&Pod) -> bool| deployment.pods.iter().position(holds);
            let old_unready = find(&|pod| !deployment.is_new(pod) && !pod.ready);
            let old = find(&|pod| !deployment.is_new(pod) && available > wanted);
            let any =
                deployment.pods.iter().rposition(|pod| updated > wanted && deployment.is_new(pod));
            old_unready.or(old).or(any).filter(|_| !deployment.paused || replicas > wanted)
        } else {
            None
        };
        let surplus = surplus.or_else(|| (wanted == 0 && replicas > 0).then_some(0));
        if let Some(index) = surplus {
            self.delete_pod(index);
        } else if !deployment.paused && updated < wanted && replicas < wanted + 1 {
            self.next += 1;
            let pulled = deployment.containers.iter().map(|part| self.pull(&part.image)).collect();
            let deployment = &mut self.deployment;
            deployment.pods.push(Pod {
                pulled,
                name: format!("web-{}", self.next),
                images: deployment.containers.iter().map(|part| part.image.clone()).collect(),
                env: deployment.env,
                created: self.now,
                ready: false,
                waiting: None,
                restarts: 0,
                has_node: !self.has_no_room,
            });
        } else {
            return false;
        }
        true
    }

    pub(crate) fn delete_pod(&mut self, index: usize) {
        let pod = self.deployment.pods.remove(index);
        self.deployment.ended.insert(origin(&pod.pulled[0]), self.now);
    }

    /// The kubelet advances one pod to its final state.
    pub(crate) fn kubelet(&mut self) -> bool {
        let (registry, crashing) = (&self.registry, &self.crashing);
        let fate = |image: &String| {
            // A pinned or mirrored reference behaves like its tag.
            let image = origin(image);
            if crashing.contains(&image) {
                return Some("CrashLoopBackOff");
            }
            let exists = registry.contains(&image);
            if exists { Deployment::behaviour(&image) } else { Some("ImagePullBackOff") }
        };
        for pod in &mut self.deployment.pods {
            pod.has_node |= !self.has_no_room;
            if pod.ready || pod.waiting.is_some() || !pod.has_node {
                continue;
            }
            match pod.pulled.iter().find_map(fate) {
                None => {
                    pod.ready = true;
                    return true;
                }
                Some("Pending") => {}
                Some(reason) => {
                    pod.waiting = Some(reason);
                    pod.restarts = 4;
                    return true;
                }
            }
        }
        false
    }

    /// A node is drained and its pod finds no other, or the cluster gets room again.
    pub(crate) fn drain_or_add_node(&mut self) {
        self.has_no_room = !self.has_no_room;
        self.show(|| format!("no room: {}", self.has_no_room));
        if self.has_no_room && !self.deployment.pods.is_empty() {
            self.delete_pod(self.deployment.pods.len() - 1);
        }
        self.touch(false);
    }

    /// Whether the only pods that are not ready have no node.
    pub(crate) fn waits_for_a_node(&self) -> bool {
        let mut unready = self.deployment.pods.iter().filter(|pod| !pod.ready).peekable();
        unready.peek().is_some() && unready.all(|pod| !pod.has_node && self.deployment.is_new(pod))
    }

    /// Whether a pod runs the image, or did within the hour for which Belay trusts what it has seen.
    pub(crate) fn has_pulled(&self, image: &str) -> bool {
        let ended = self.deployment.ended.get(&origin(image));
        self.deployment.pods.iter().any(|pod| pod.runs(image))
            || ended.is_some_and(|at| self.now < at + HOUR)
    }

    /// One pod fails or recovers.
    pub(crate) fn pod_changes(&mut self) {
        if self.deployment.pods.is_empty() {
            return;
        }
        let index = self.rng.roll(self.deployment.pods.len());
        let pod = &mut self.deployment.pods[index];
        if pod.ready {
            pod.ready = false;
        } else {
            (pod.waiting, pod.restarts) = (None, 0);
        }
        self.touch(false);
    }

    /// Runs everything but the operator until nothing changes. Returns whether anything has.
    pub(crate) fn settle(&mut self) -> bool {
        for round in 0..200 {
            let mut moved = self.controller_observes();
            moved |= self.controller_acts();
            moved |= self.kubelet();
            moved |= self.count();
            let keda_moved = self.keda_acts();
            if keda_moved && !moved {
                continue;
            }
            if !moved {
                return round > 0;
            }
            self.touch(false);
        }
        true
    }
}
