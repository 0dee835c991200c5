//! What the next reconcile needs: polls of GitHub, watches, reads in the background, and a wake-up.

use std::{collections::BTreeSet, mem, sync::Arc, time::Duration};

use belay_adapters::cluster::PodWatch;
use belay_engine::plan::{Look, Plan};

use super::observe::Prefetched;
use crate::{
    images::Question,
    key::Key,
    memory::wait_until,
    operator::Operator,
    stores::{CachedTarget, Workload},
};

/// The least time between two passes over a workload that nothing asks for.
const LEAST_NAP: Duration = Duration::from_millis(250);
/// How soon another operator's Lease is looked at again.
const NEXT_LEASE_CHECK: Duration = Duration::from_secs(15);

impl Operator {
    /// Arranges for what the next reconcile needs: watches, reads in the background, and a wake-up.
    pub(super) fn schedule(
        self: &Arc<Self>,
        key: &Key,
        seen: &CachedTarget,
        prefetched: &Prefetched,
        plan: &Plan,
    ) {
        if prefetched.is_held() {
            self.queue.enqueue_after(key, NEXT_LEASE_CHECK);
        }
        self.watch_pods(key, seen, plan.pods);
        for look in &plan.look {
            match look {
                Look::Image(image) => self.ask_for(key, seen, image),
                Look::RunningTag(image) => self.ask_for_running_tag(key, seen, image),
                Look::Scaler => self.look_at_scaler(key, seen),
                Look::Templates(queries) => {
                    if let Some(id) = &seen.id {
                        self.ask_for_templates(key, id, queries);
                    }
                }
                Look::Deployment(_) => {}
            }
        }
        self.wake(key, plan);
    }

    pub(super) fn wake(&self, key: &Key, plan: &Plan) {
        if let Some(wake) = plan.wake {
            let wait = wait_until(self.clock.now(), wake).max(LEAST_NAP);
            self.queue.enqueue_after(key, wait);
        }
    }

    /// Notes what to ask GitHub, and with which pull secrets to ask registries.
    pub(super) fn follow(&self, key: &Key, seen: &CachedTarget) {
        if let Some(workload) = &seen.workload {
            self.memory.of(key, |of| of.ask_with(workload));
        }
        let followed = self.ask(seen).filter(|ask| {
            let access = self.access(key, ask);
            access.public || access.private
        });
        let is_new = self.memory.of(key, |of| {
            let is_new = of.followed != followed;
            of.followed.clone_from(&followed);
            is_new
        });
        match followed {
            Some(followed) if is_new => self.poller.follow(&key.to_string(), followed),
            None if is_new => self.poller.unfollow(&key.to_string()),
            Some(_) | None => {}
        }
    }

    /// Opens or closes the watch of a workload's pods.
    fn watch_pods(&self, key: &Key, seen: &CachedTarget, wanted: bool) {
        let pods = seen.workload.as_ref().and_then(|workload| workload.pods.as_ref());
        let Some(pods) = pods.filter(|_| wanted) else {
            self.memory.of(key, |of| of.pods = None);
            return;
        };
        self.memory.of(key, |of| {
            if of.pods.as_ref().is_none_or(|(watched, ..)| watched != pods) {
                let (queue, workload_key) = (self.queue.clone(), key.clone());
                let enqueue = move || queue.enqueue(&workload_key);
                let watch = PodWatch::open(&self.client, self.clock.clock(), pods, enqueue);
                of.pods = Some((pods.clone(), watch, self.clock.steady()));
            }
        });
    }

    /// Asks the registry beside the passes, unless it is being asked.
    fn ask_for(self: &Arc<Self>, key: &Key, seen: &CachedTarget, image: &str) {
        let Some(workload) = &seen.workload else { return };
        if !self.memory.of(key, |of| of.asking.insert(image.to_owned())) {
            return;
        }
        let platforms = self.stores.platforms(&workload.placement);
        let question = Question { platforms, ..question(key, workload, seen, image) };
        let (this, key) = (Arc::downgrade(self), key.clone());
        self.spawn(async move {
            let Some(this) = this.upgrade() else { return };
            let answer = this.images.ask(&question, &this.clock).await;
            this.metrics.registry_asked(crate::images::category(&answer));
            this.memory.of(&key, |of| of.answer(&question.image, answer));
            this.queue.enqueue(&key);
        });
    }

    fn ask_for_running_tag(self: &Arc<Self>, key: &Key, seen: &CachedTarget, image: &str) {
        let Some(workload) = &seen.workload else { return };
        if self.memory.of(key, |of| mem::replace(&mut of.is_asking_for_running_tag, true)) {
            return;
        }
        let question = question(key, workload, seen, image);
        let (this, key) = (Arc::downgrade(self), key.clone());
        self.spawn(async move {
            let Some(this) = this.upgrade() else { return };
            let _turn = this.images.line(&question.image).lock_owned().await;
            let answer = Box::pin(this.images.ask(&question, &this.clock)).await;
            this.metrics.registry_asked(crate::images::category(&answer));
            this.memory.with(&key, |of| {
                of.is_asking_for_running_tag = false;
                of.running_tag = Some((question.image, answer));
            });
            this.queue.enqueue(&key);
        });
    }
}

/// A question without platforms, which a HEAD can answer.
fn question(key: &Key, workload: &Arc<Workload>, seen: &CachedTarget, image: &str) -> Question {
    Question {
        namespace: key.namespace().to_owned(),
        workload: workload.clone(),
        image: image.to_owned(),
        asked_before: asked_before(workload, seen),
        platforms: BTreeSet::new(),
    }
}

/// What was asked for where the API server stored what is live: admission may have put another
/// registry in its place.
fn asked_before(workload: &Workload, seen: &CachedTarget) -> Vec<String> {
    let is_live = |stored: &String| {
        workload.facts.containers.iter().any(|container| container.live.image == *stored)
    };
    let images = seen.releases.iter().filter_map(|release| release.status.as_ref());
    let images = images.flat_map(|status| &status.images);
    let images = images.filter(|image| image.stored.as_ref().is_some_and(is_live));
    images.map(|image| image.asked.clone()).collect()
}
