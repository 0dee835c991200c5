//! Arranges what the next reconcile needs: polls, watches, lookups and a wake-up.

use std::{sync::Arc, time::Duration};

use belay_adapters::cluster::PodWatch;
use belay_engine::{
    observed::{Fact, ImageAnswer},
    plan::{Lookup, Plan},
};
use jiff::SignedDuration;

use super::{
    observe::Prefetched,
    source::{SourceRequest, image_check},
};
use crate::{
    images,
    key::{Key, TargetId},
    lookups::Lookups,
    memory::{WatchedPods, wait_until},
    operator::Operator,
    stores::Snapshot,
};

/// The shortest delay that a plan can ask for.
const MIN_REQUEUE: Duration = Duration::from_millis(250);
/// Poll interval for another operator's Lease.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// Registry answers that were not renewed for this long are dropped at the next image check.
const IMAGE_ANSWER_TTL: SignedDuration = SignedDuration::from_hours(2);

impl Operator {
    pub(super) fn schedule(
        self: &Arc<Self>,
        key: &Key,
        snapshot: &Snapshot,
        prefetched: &Prefetched,
        plan: &Plan,
    ) {
        if prefetched.held_lease.is_some() {
            self.queue.enqueue_after(key, LEASE_CHECK_INTERVAL);
        }
        self.watch_pods(key, snapshot, plan.pods);

        for lookup in &plan.lookups {
            match lookup {
                Lookup::Image(image) => self.look_up_image(key, snapshot, image),
                Lookup::Head(image) => self.look_up_head(key, snapshot, image),
                Lookup::Scaler => {
                    if let Some(workload) = &snapshot.workload {
                        self.look_up_scaler(key, workload);
                    }
                }
                Lookup::Migration(query) => self.look_up_migration(key, query),
                Lookup::DryRun { target, intent } => {
                    self.dry_run(TargetId::new(key.namespace(), target), intent);
                }
                Lookup::Templates(queries) => self.look_up_templates(key, queries),
                Lookup::Deployment(request) => self.call_driver(key, (**request).clone()),
            }
        }

        if let Some(wake) = plan.wake {
            self.queue.enqueue_after(key, wait_until(self.clock.now(), wake).max(MIN_REQUEUE));
        }
    }

    /// Updates the key's memory for its current workload, and tells the pollers which source to
    /// read for it.
    pub(super) fn follow(
        self: &Arc<Self>,
        key: &Key,
        snapshot: &Snapshot,
        request: &SourceRequest,
    ) {
        self.memory.of(key, |state| state.set_workload(snapshot.workload.as_deref()));

        let Some(target) = key.target() else { return };
        let (followed, tags) = match request {
            SourceRequest::Releases(query, _) => (Some(query.clone()), None),
            SourceRequest::Tags(request) => (None, Some((**request).clone())),
            SourceRequest::NotAllowed | SourceRequest::None => (None, None),
        };
        if let Some(poll) = self.tags.follow(target, tags) {
            self.spawn(poll);
        }

        let has_changed = self.memory.of(key, |state| {
            let has_changed = state.followed != followed;
            state.followed.clone_from(&followed);
            has_changed
        });
        if !has_changed {
            return;
        }
        match followed {
            Some(followed) => self.poller.follow(&target.to_string(), followed),
            None => self.poller.unfollow(&target.to_string()),
        }
    }

    /// Opens or closes the watch of the workload's pods.
    fn watch_pods(&self, key: &Key, snapshot: &Snapshot, wanted: bool) {
        let pods_of = snapshot.workload.as_ref().and_then(|workload| workload.pods.as_ref());
        let pods_of = match pods_of {
            Some(pods_of) if wanted => pods_of,
            _ => {
                self.memory.with(key, |state| state.pods = None);
                return;
            }
        };

        self.memory.of(key, |state| {
            if state.pods.as_ref().is_some_and(|watched| watched.pods_of == *pods_of) {
                return;
            }
            let queue = self.queue.clone();
            let own_key = key.clone();
            let enqueue = move || queue.enqueue(&own_key);
            let watch = PodWatch::open(&self.client, self.clock.clock(), pods_of, enqueue);
            state.pods = Some(WatchedPods {
                pods_of: pods_of.clone(),
                watch,
                _jump_guard: self.clock.steady(),
            });
        });
    }

    fn look_up_image(self: &Arc<Self>, key: &Key, snapshot: &Snapshot, image: &str) {
        let Some(mut check) = image_check(snapshot, image) else { return };
        check.platforms = self.stores.platforms(&check.workload.placement);
        check.with_date = key.target().is_some_and(|target| self.tags.is_followed_by(target));
        self.memory.of(key, |state| self.drop_old_answers(&mut state.images, image));

        let read = move |this: Arc<Self>, _| async move {
            let answer = this.images.check(&check, &this.clock).await;
            this.metrics.registry_asked(images::category(&answer));
            answer
        };
        self.look_up(key, |state| &mut state.images, image.to_owned(), read);
    }

    fn look_up_head(self: &Arc<Self>, key: &Key, snapshot: &Snapshot, image: &str) {
        let Some(check) = image_check(snapshot, image) else { return };
        self.memory.of(key, |state| self.drop_old_answers(&mut state.heads, image));

        let read = move |this: Arc<Self>, _| async move {
            let _turn = this.images.lock_for(&check.image).lock_owned().await;
            // The future is boxed, so that the many tasks that wait for their turn stay small.
            let answer = Box::pin(this.images.check(&check, &this.clock)).await;
            this.metrics.registry_asked(images::category(&answer));
            answer
        };
        self.look_up(key, |state| &mut state.heads, image.to_owned(), read);
    }

    fn drop_old_answers(&self, lookups: &mut Lookups<String, Fact<ImageAnswer>>, renewed: &str) {
        let now = self.clock.now();
        lookups.retain_answers(|image, answer| {
            image == renewed || now.duration_since(answer.read()) < IMAGE_ANSWER_TTL
        });
    }
}
