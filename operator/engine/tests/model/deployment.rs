//! Models a workload and its controller, with the real one's steps.

use std::collections::{BTreeMap, BTreeSet};

use belay_engine::{
    annotations::ContainerName,
    judge::{Availability, KindFacts, PodFacts, ProgressingFacts, RolloutFacts, StatefulSetFacts},
    observed::{ContainerState, WorkloadFacts},
    workload::{AppliedContainers, WorkloadKind},
};

use crate::{
    kubelet::{Application, Pod},
    namespace::HOUR,
    strategy::{Rollouts, Strategy},
    world::{US, World, at, held, live, origin},
};

/// A container of the pod template, with its image's field managers and their timestamps.
#[derive(Debug, Clone)]
pub(crate) struct Container {
    pub(crate) name: ContainerName,
    pub(crate) image: String,
    pub(crate) owners: BTreeMap<String, i64>,
    /// Whether Belay's entry in `managedFields` has the container.
    pub(crate) is_applied: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Deployment {
    /// A CronJob has no rollout, so the plan ignores its counts and pods.
    pub(crate) kind: WorkloadKind,
    pub(crate) uid: u32,
    pub(crate) version: u64,
    pub(crate) created: i64,
    pub(crate) generation: i64,
    pub(crate) containers: Vec<Container>,
    /// Stands for the rest of the pod template.
    pub(crate) env: u32,
    pub(crate) release: Option<String>,
    pub(crate) release_by: BTreeSet<String>,
    /// When Belay last wrote that annotation.
    pub(crate) released_at: i64,
    pub(crate) annotations: BTreeMap<String, String>,
    /// Whether its settings are only in the pod template.
    pub(crate) lacks_copies: bool,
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
    availability: Option<Availability>,
    pub(crate) application: Application,
    pub(crate) rollouts: Rollouts,
    pub(crate) pods: Vec<Pod>,
    /// The deleted pods that still run. The status does not count them.
    pub(crate) terminating: Vec<Pod>,
    /// When the last pod of each image was deleted.
    ended: BTreeMap<String, i64>,
}

fn count(pods: &[Pod], predicate: impl Fn(&Pod) -> bool) -> i32 {
    i32::try_from(pods.iter().filter(|pod| predicate(pod)).count()).unwrap()
}

impl Deployment {
    /// Builds a Deployment that Helm installed.
    pub(crate) fn of(containers: &[(&str, &str)], created: i64) -> Self {
        let container = |(name, image): &(&str, &str)| Container {
            name: name.parse().unwrap(),
            image: (*image).to_owned(),
            owners: BTreeMap::from([("helm".to_owned(), created)]),
            is_applied: false,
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
            containers: containers.iter().map(container).collect(),
            env: 0,
            release: None,
            release_by: BTreeSet::new(),
            released_at: 0,
            annotations,
            lacks_copies: false,
            wanted: 2,
            paused: false,
            observed_generation: 0,
            replicas: 0,
            updated: 0,
            available: 0,
            reports_progress: true,
            reason: "NewReplicaSetCreated",
            last_update: created,
            availability: None,
            application: Application::default(),
            rollouts: Rollouts::default(),
            pods: Vec::new(),
            terminating: Vec::new(),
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
            && pod
                .images
                .iter()
                .zip(&self.containers)
                .all(|(image, container)| *image == container.image)
    }

    pub(crate) fn numbers(&self) -> (i32, i32, i32) {
        let all = count(&self.pods, |_| true);
        (all, count(&self.pods, |pod| self.is_new(pod)), count(&self.pods, |pod| pod.ready))
    }

    pub(crate) fn facts(&self) -> WorkloadFacts {
        let mut annotations = self.annotations.clone();
        if let Some(release) = &self.release {
            annotations.insert("belay.dev/release".to_owned(), release.clone());
        }
        // Until its first apply, Belay could not tell a person's edit from another image.
        if self.containers.iter().all(|container| container.is_applied) {
            annotations.remove("belay.dev/container");
        }

        let applied_with = |manager: &str| {
            let containers = self.containers.iter();
            let containers = containers
                .filter(|container| container.is_applied && container.owners.contains_key(manager));
            containers.map(|container| container.name.clone()).collect::<Vec<_>>()
        };
        let owned = applied_with(US);
        let mut edited = applied_with("kubectl-edit");
        edited.retain(|name| !owned.contains(name));
        let state = |container: &Container| ContainerState {
            live: live(&container.name, &container.image),
            owners: container.owners.iter().map(|(manager, time)| held(manager, *time)).collect(),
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
            lacks_copied_settings: self.lacks_copies,
            annotation_owners: self
                .release_by
                .iter()
                .map(|manager| held(manager, self.released_at))
                .collect(),
            containers: self.containers.iter().map(state).collect(),
            followed_owners: Vec::new(),
            pod_only_settings: BTreeMap::new(),
            revision: None,
            undo: None,
            selector_to_share: None,
            has_held_in_file: false,
            applied: AppliedContainers { owned, edited, ..AppliedContainers::default() },
            helm_wrote: None,
            template_hash: (self.kind != WorkloadKind::CronJob).then(|| self.env.to_string()),
            rollout: RolloutFacts {
                max_unavailable: self.max_unavailable(),
                recreates: self.rollouts.strategy == Some(Strategy::Recreate),
                generation: self.generation,
                observed_generation: self.observed_generation,
                images_are_stored: false,
                paused: self.paused,
                desired_replicas: self.wanted,
                replicas: self.replicas,
                updated: self.updated,
                available: self.available,
                progressing: self.reports_progress.then(|| ProgressingFacts {
                    reason: self.reason.to_owned(),
                    last_update: Some(at(self.last_update)),
                }),
                progress_deadline: Some(600),
                kind: self.kind_facts(),
                availability: self.availability,
                ..RolloutFacts::default()
            },
        }
    }

    pub(crate) fn pod_facts(&self) -> Vec<PodFacts> {
        let all = self.pods.iter().chain(&self.terminating);
        let facts = |pod| PodFacts {
            is_previous: self.is_previous(pod),
            ..pod.facts(&self.containers[0].name, self.is_new(pod))
        };
        all.map(facts).collect()
    }

    /// Whether every replica runs the current template and is ready.
    pub(crate) fn serves(&self) -> bool {
        self.wanted > 0 && self.numbers() == (self.wanted, self.wanted, self.wanted)
    }

    fn kind_facts(&self) -> KindFacts {
        match self.kind {
            WorkloadKind::CronJob => KindFacts::CronJob,
            WorkloadKind::StatefulSet => KindFacts::StatefulSet(StatefulSetFacts {
                is_complete: self.reason == "NewReplicaSetAvailable",
                grace_seconds: self.application.stop_seconds,
                ..StatefulSetFacts::default()
            }),
            _ => KindFacts::Deployment,
        }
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
        deployment.note_revision();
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
        deployment.replicas = replicas;
        deployment.updated = updated;
        deployment.available = available;

        if updated == deployment.wanted && replicas == updated && available == updated {
            deployment.reason = "NewReplicaSetAvailable";
        } else if self.now >= deployment.last_update + 600
            && deployment.reason == "ReplicaSetUpdated"
        {
            deployment.reason = "ProgressDeadlineExceeded";
            deployment.last_update = self.now;
        }

        deployment.note_service(self.now);
        let available = available >= deployment.wanted - deployment.max_unavailable();
        if deployment.availability.is_none_or(|old| old.available != available) {
            deployment.availability = Some(Availability { available, since: Some(at(self.now)) });
            return true;
        }
        has_changed
    }

    /// The Deployment controller creates or deletes one pod, with `maxSurge: 1` and
    /// `maxUnavailable: 0`.
    pub(crate) fn controller_acts(&mut self) -> bool {
        if self.deployment.kind == WorkloadKind::StatefulSet {
            return self.stateful_set_acts();
        }
        if let Some(strategy) = self.deployment.rollouts.strategy {
            return self.follow_strategy(strategy);
        }

        let (replicas, updated, available) = self.deployment.numbers();
        let deployment = &self.deployment;
        let wanted = deployment.wanted;
        let surplus = if replicas > wanted || deployment.paused {
            let find =
                |predicate: &dyn Fn(&Pod) -> bool| deployment.pods.iter().position(predicate);
            let old_unready = find(&|pod| !deployment.is_new(pod) && !pod.ready);
            let old = find(&|pod| !deployment.is_new(pod) && available > wanted);
            let any =
                deployment.pods.iter().rposition(|pod| updated > wanted && deployment.is_new(pod));
            if !deployment.paused || replicas > wanted { old_unready.or(old).or(any) } else { None }
        } else {
            None
        };
        let surplus = surplus.or_else(|| (wanted == 0 && replicas > 0).then_some(0));

        if let Some(index) = surplus {
            self.delete_pod(index);
        } else if !deployment.paused && updated < wanted && replicas < wanted + 1 {
            self.create_pod();
        } else {
            return false;
        }
        true
    }

    /// The StatefulSet controller, with `podManagementPolicy: Parallel`. A new pod takes the name
    /// of an old one, so that must be gone first.
    fn stateful_set_acts(&mut self) -> bool {
        let set = &self.deployment;
        let (replicas, _, available) = set.numbers();
        let may_replace =
            |pod: &Pod| !set.paused && !set.is_new(pod) && (!pod.ready || available == set.wanted);

        if replicas > set.wanted {
            self.delete_pod(set.pods.len() - 1);
        } else if replicas < set.wanted && set.terminating.is_empty() {
            self.create_pod();
        } else if let Some(index) = set.pods.iter().position(may_replace) {
            self.delete_pod(index);
        } else {
            return false;
        }
        true
    }

    pub(crate) fn create_pod(&mut self) {
        self.next += 1;
        let containers = &self.deployment.containers;
        let pod = Pod {
            name: format!("web-{}", self.next),
            images: containers.iter().map(|container| container.image.clone()).collect(),
            pulled: containers.iter().map(|container| self.pull(&container.image)).collect(),
            env: self.deployment.env,
            created: self.now,
            started: self.now,
            has_node: !self.has_no_room,
            ..Pod::default()
        };
        self.deployment.pods.push(pod);
    }

    pub(crate) fn delete_pod(&mut self, index: usize) {
        let deployment = &mut self.deployment;
        let pod = deployment.pods.remove(index);
        deployment.ended.insert(origin(&pod.pulled[0]), self.now);
        if pod.ready && deployment.application.stop_seconds > 0 {
            let ends = Some(self.now + deployment.application.stop_seconds);
            deployment.terminating.push(Pod { ends, ..pod });
        }
    }

    /// A node is drained and its pod finds no other, or the cluster gets room again.
    pub(crate) fn drain_or_add_node(&mut self) {
        self.has_no_room = !self.has_no_room;
        self.log(|| format!("no room: {}", self.has_no_room));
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

    /// Whether a pod runs the image, or ran it within the last hour. Belay trusts what it has seen
    /// of pods for that long.
    pub(crate) fn has_pulled(&self, image: &str) -> bool {
        let ended = self.deployment.ended.get(&origin(image));
        self.deployment.pods.iter().any(|pod| pod.runs(image))
            || ended.is_some_and(|at| self.now < at + HOUR)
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
