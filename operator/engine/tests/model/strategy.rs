//! Models a Deployment's two strategies, its revisions, and what its users notice of a rollout.

use crate::{deployment::Deployment, kubelet::Pod, world::World};

/// Gaps in the service that are closer together than this count as one loss.
const SAME_LOSS: i64 = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// With Kubernetes' default of 25% for `maxSurge` and `maxUnavailable`.
    RollingUpdate,
    Recreate,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Rollouts {
    /// Without one, the controller replaces one pod at a time.
    pub(crate) strategy: Option<Strategy>,
    /// The templates that the controller has seen, oldest first.
    revisions: Vec<Template>,
    /// How often no pod has served.
    pub(crate) losses: usize,
    is_down: bool,
    back_since: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Template {
    images: Vec<String>,
    env: u32,
}

impl Deployment {
    pub(crate) fn max_unavailable(&self) -> i32 {
        if self.rollouts.strategy == Some(Strategy::RollingUpdate) { self.wanted / 4 } else { 0 }
    }

    pub(crate) fn note_revision(&mut self) {
        let images = self.containers.iter().map(|container| container.image.clone()).collect();
        let template = Template { images, env: self.env };
        if self.rollouts.revisions.last() != Some(&template) {
            self.rollouts.revisions.push(template);
        }
    }

    pub(crate) fn is_previous(&self, pod: &Pod) -> bool {
        let [.., previous, _] = &self.rollouts.revisions[..] else { return false };
        self.reports_progress && previous.images == pod.images && previous.env == pod.env
    }

    pub(crate) fn note_service(&mut self, now: i64) {
        let is_down = self.wanted > 0 && self.available == 0;
        let rollouts = &mut self.rollouts;
        if is_down && !rollouts.is_down {
            let is_new = rollouts.back_since.is_none_or(|back| now >= back + SAME_LOSS);
            rollouts.losses += usize::from(is_new);
        } else if !is_down && rollouts.is_down {
            rollouts.back_since = Some(now);
        }
        rollouts.is_down = is_down;
    }
}

impl World {
    /// The Deployment controller creates or deletes one pod. Returns whether it has.
    pub(crate) fn follow_strategy(&mut self, strategy: Strategy) -> bool {
        let deployment = &self.deployment;
        let wanted = deployment.wanted;
        let (replicas, updated, available) = deployment.numbers();
        let find_old = |is_ready: bool| {
            let mut pods = deployment.pods.iter();
            pods.position(|pod| !deployment.is_new(pod) && pod.ready == is_ready)
        };

        let (may_create, surplus) = match strategy {
            Strategy::Recreate => (
                replicas == updated && deployment.terminating.is_empty(),
                find_old(false).or_else(|| find_old(true)),
            ),
            // An old pod stays, even an unready one, while a new pod in its place is unready too.
            Strategy::RollingUpdate => {
                let promised = wanted - deployment.max_unavailable();
                let starting =
                    deployment.pods.iter().filter(|pod| deployment.is_new(pod) && !pod.ready);
                let may_delete = replicas - i32::try_from(starting.count()).unwrap() > promised;
                let spare = if available > promised { find_old(true) } else { None };
                let surplus = if may_delete { find_old(false).or(spare) } else { None };
                (replicas < wanted + (wanted + 3) / 4, surplus)
            }
        };
        if may_create && updated < wanted {
            self.create_pod();
        } else if let Some(index) = surplus {
            self.delete_pod(index);
        } else {
            return false;
        }
        true
    }
}
