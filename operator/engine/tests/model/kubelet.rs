//! Models pods: how they start, crash, recover and end.

use belay_engine::{
    annotations::ContainerName,
    judge::{ContainerFacts, PodFacts},
};

use crate::{
    containers::new_container,
    world::{World, at, number_of, origin},
};

const CRASH: &str = "CrashLoopBackOff";
const SIDECAR_CRASH: &str = "CrashLoopBackOff of the proxy";
const NO_IMAGE: &str = "ImagePullBackOff";
const NEVER_READY: &str = "Pending";
/// The value of `env` on which every version crashes.
pub(crate) const WRONG_SETTING: u32 = 9;
/// How long a crashing container runs. Without a probe, its pod is Ready for that time.
const CRASHES_AFTER: i64 = 5;
/// A pod without a probe stays down after this many crashes, so that a sequence comes to rest.
const MAX_CRASHES: i32 = 6;

/// How the pods of all versions behave.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Application {
    pub(crate) has_no_probe: bool,
    /// Only a proxy has the probe, which reaches the application through it.
    pub(crate) has_proxy: bool,
    pub(crate) start_seconds: i64,
    pub(crate) stop_seconds: i64,
}

/// What the pods of every version do while their database is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outage {
    Crash,
    FailProbe,
}

/// Trouble that hits only some pods.
#[derive(Debug, Clone)]
pub(crate) enum LocalFault {
    /// The pod of this name fails its probe.
    Pod(String),
    /// The pods of this image fail.
    Image(String, Outage),
    /// No node can pull this image, but the pods that already run it keep running.
    PullLimit(String),
    /// The proxy crashes in every pod that was created since then.
    Sidecar { since: i64 },
}

impl LocalFault {
    fn effect_on(&self, pod: &Pod) -> Option<&'static str> {
        match self {
            Self::Pod(name) if pod.name == *name => Some(NEVER_READY),
            Self::Image(image, Outage::Crash) if pod.runs(image) => Some(CRASH),
            Self::Image(image, Outage::FailProbe) if pod.runs(image) => Some(NEVER_READY),
            Self::PullLimit(image) if pod.runs(image) && pod.ready_changed.is_none() => {
                Some(NO_IMAGE)
            }
            Self::Sidecar { since } if pod.created >= *since => Some(SIDECAR_CRASH),
            _ => None,
        }
    }
}

/// A pod, with the template that it was created from.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pod {
    pub(crate) name: String,
    pub(crate) images: Vec<String>,
    /// The same images, with the digest that a mutable tag had when the pod was created.
    pub(crate) pulled: Vec<String>,
    pub(crate) env: u32,
    pub(crate) created: i64,
    /// When its container last started.
    pub(crate) started: i64,
    /// When it will be gone, if it has been deleted.
    pub(crate) ends: Option<i64>,
    pub(crate) ready: bool,
    pub(crate) ready_changed: Option<i64>,
    pub(crate) waiting: Option<&'static str>,
    pub(crate) restarts: i32,
    pub(crate) has_node: bool,
    pub(crate) has_proxy: bool,
    /// Since when an outage or a wrong setting has kept it from working.
    pub(crate) troubled_since: Option<i64>,
    /// How often it has crashed in a row without a probe.
    pub(crate) crashes: i32,
    /// When it next changes by itself.
    pub(crate) due: Option<i64>,
}

impl Pod {
    pub(crate) fn runs(&self, image: &str) -> bool {
        origin(&self.pulled[0]) == origin(image)
    }

    pub(crate) fn is_in_back_off(&self) -> bool {
        self.waiting == Some(CRASH) && self.restarts >= 3
    }

    pub(crate) fn cannot_run(&self) -> bool {
        self.waiting.is_some() || self.crashes > 0
    }

    pub(crate) fn facts(&self, container: &ContainerName, is_new: bool) -> PodFacts {
        let pending = PodFacts {
            name: self.name.clone(),
            is_new,
            created: at(self.created),
            deleting: self.ends.is_some(),
            grace_ends: self.ends.map(at),
            images_hash: Some(PodFacts::hash_images(self.images.iter().map(String::as_str))),
            ..PodFacts::default()
        };
        if !self.has_node {
            return PodFacts { unschedulable: Some("0/2 nodes are available".into()), ..pending };
        }

        let running = self.waiting.is_none();
        let mut container = ContainerFacts {
            waiting: self.waiting.map(ToOwned::to_owned),
            message: self.waiting.map(|_| "manifest unknown".to_owned()),
            restarts: self.restarts,
            pulled: self.ready,
            digest: self.pulled[0].split_once('@').map(|(_, digest)| digest.to_owned()),
            ready: self.ready,
            running,
            started: running.then(|| at(self.started)),
            ..new_container(container.clone())
        };
        if self.waiting == Some(SIDECAR_CRASH) {
            container.name = "proxy".parse().unwrap();
            container.waiting = Some(CRASH.to_owned());
        }

        let mut containers = Vec::new();
        if self.has_proxy && running {
            let name = "front".parse().unwrap();
            containers.push(ContainerFacts { name, ..container.clone() });
            container.ready = true;
        }
        containers.push(container);

        PodFacts {
            started: Some(at(self.created)),
            ready: self.ready,
            ready_changed: Some(at(self.ready_changed.unwrap_or(self.created))),
            containers,
            ..pending
        }
    }

    /// Takes one step towards `fault`, or towards Ready if there is none.
    fn advance(&mut self, fault: Option<&'static str>, application: Application, now: i64) {
        self.due = None;
        self.has_proxy = application.has_proxy;
        match fault {
            None => {
                self.crashes = 0;
                if self.waiting.is_some() {
                    self.restart(now);
                }
                let ready_at = self.started + application.start_seconds;
                self.ready = now >= ready_at;
                self.due = (!self.ready).then_some(ready_at);
            }
            Some(NEVER_READY) => self.ready = false,
            Some(CRASH) if application.has_no_probe => self.flap(now),
            Some(_) => {
                self.ready = false;
                self.waiting = fault;
                self.restarts = self.restarts.max(4);
            }
        }
    }

    fn flap(&mut self, now: i64) {
        if self.ready {
            self.ready = false;
            self.waiting = Some(CRASH);
            self.crashes += 1;
            self.due = (self.crashes < MAX_CRASHES).then(|| now + (3 << self.crashes));
        } else if self.crashes < MAX_CRASHES {
            if self.waiting.is_some() {
                self.restart(now);
            }
            self.ready = true;
            self.due = Some(now + CRASHES_AFTER);
        }
    }

    fn restart(&mut self, now: i64) {
        self.waiting = None;
        self.restarts += 1;
        self.started = now;
    }
}

impl World {
    /// Returns why pods of an image fail. The patch number of its version selects the fault.
    pub(crate) fn fault_of(&self, image: &str) -> Option<&'static str> {
        // A pinned or mirrored reference behaves like its tag.
        let image = origin(image);
        if self.crashing.contains(&image) {
            return Some(CRASH);
        }
        if !self.registry.contains(&image) {
            return Some(NO_IMAGE);
        }
        match image.rsplit('.').next()?.parse::<u32>().ok()? % 10 {
            3 => Some(NO_IMAGE),
            5 => Some(CRASH),
            7 => Some(NEVER_READY),
            _ => None,
        }
    }

    /// Returns why a pod fails regardless of its image.
    fn trouble_of(&self, pod: &Pod) -> Option<&'static str> {
        if let Some(effect) = self.local_faults.iter().find_map(|fault| fault.effect_on(pod)) {
            return Some(effect);
        }
        match self.outage {
            _ if pod.env == WRONG_SETTING => Some(CRASH),
            Some(Outage::Crash) => Some(CRASH),
            Some(Outage::FailProbe) if !self.deployment.application.has_no_probe => {
                Some(NEVER_READY)
            }
            _ => None,
        }
    }

    /// The kubelet changes one pod. Returns whether it has.
    pub(crate) fn kubelet(&mut self) -> bool {
        let terminating = &mut self.deployment.terminating;
        if let Some(gone) = terminating.iter().position(|pod| pod.ends <= Some(self.now)) {
            terminating.remove(gone);
            return true;
        }
        (0..self.deployment.pods.len()).any(|index| self.sync_pod(index))
    }

    fn sync_pod(&mut self, index: usize) -> bool {
        let now = self.now;
        self.deployment.pods[index].has_node |= !self.has_no_room;
        let pod = &self.deployment.pods[index];
        let trouble = self.trouble_of(pod);
        let is_starting = !pod.ready && pod.waiting.is_none();
        let is_due = pod.due.map_or(is_starting, |due| due <= now);
        if !pod.has_node || !(is_due || trouble.is_some() != pod.troubled_since.is_some()) {
            return false;
        }

        let image_fault = pod.pulled.iter().find_map(|image| self.fault_of(image));
        if image_fault.is_some() {
            self.truth.bad.extend(number_of(&pod.pulled[0]));
        }

        let pod = &mut self.deployment.pods[index];
        let before = (pod.ready, pod.waiting);
        pod.troubled_since = trouble.map(|_| pod.troubled_since.unwrap_or(now));
        pod.advance(image_fault.or(trouble), self.deployment.application, now);
        if before.0 != pod.ready {
            pod.ready_changed = Some(now);
        }
        before != (pod.ready, pod.waiting)
    }

    /// When a pod next changes by itself.
    pub(crate) fn next_pod_change(&self) -> Option<i64> {
        let all = self.deployment.pods.iter().chain(&self.deployment.terminating);
        all.filter_map(|pod| pod.ends.or(pod.due)).min()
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
            pod.ready_changed = Some(self.now);
        } else {
            pod.waiting = None;
            pod.restarts = 0;
            pod.crashes = 0;
        }
        self.touch(false);
    }
}
