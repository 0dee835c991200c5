//! What the operator remembers of each workload between passes.
//!
//! Nothing here is needed for the next step: a process that lost it reads it again.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_adapters::{
    cluster::{PodWatch, PodsOf, Steady},
    forge::ForgeAsk,
};
use belay_api::target::TargetStatus;
use belay_engine::{
    Timestamp,
    observed::{Fact, ImageAnswer, PauseRefused, Refused, Scaler},
    placement::Placement,
    plan::Notice,
};
use jiff::SignedDuration;
use tokio::time::Instant;

use crate::{key::Key, stores::Workload};

/// How long an answer of a registry is kept that no pass has asked for again.
const ANSWER_KEPT: SignedDuration = SignedDuration::from_hours(2);
/// The first wait after a write that failed; doubles each time.
const FIRST_WAIT: Duration = Duration::from_secs(1);
const LONGEST_WAIT: Duration = Duration::from_mins(5);

/// All of it.
#[derive(Default)]
pub(crate) struct Memory(Mutex<HashMap<Key, OfWorkload>>);

/// What is remembered of one workload.
#[derive(Default)]
pub(crate) struct OfWorkload {
    /// What is read of GitHub for it.
    pub(crate) followed: Option<ForgeAsk>,
    /// The answer to the last apply, if it was refused.
    pub(crate) refused: Option<Refused>,
    /// The answer to the last write of a pause, if it was refused.
    pub(crate) pause_refused: Option<PauseRefused>,
    /// The registry's answers, by image.
    pub(crate) images: BTreeMap<String, Fact<ImageAnswer>>,
    /// Images that the registry is being asked for.
    pub(crate) asking: HashSet<String>,
    /// What was read of its ScaledObject.
    pub(crate) scaling: Scaling,
    /// The last answer about the image that runs.
    pub(crate) running_tag: Option<(String, Fact<ImageAnswer>)>,
    pub(crate) is_asking_for_running_tag: bool,
    /// The pull secrets, the ServiceAccount and the placement that registries are asked with.
    asked_with: Option<(Vec<String>, String, Placement)>,
    /// The watch of its pods, while it is open, and of which pods it is. Meanwhile the clock does not jump.
    pub(crate) pods: Option<(PodsOf, PodWatch, Steady)>,
    /// Whether it was told that its pods cannot be watched.
    pub(crate) limitation_recorded: bool,
    /// Since when the pause was claimed that was proven last, so that it counts once.
    pub(crate) proven: Option<Timestamp>,
    /// What the last pass wanted to tell, so that it is told once.
    pub(crate) recorded: Vec<Notice>,
    /// When the write that failed is due again, and after how long a wait.
    retry: Option<(Instant, Duration)>,
    /// The last status that the API server did not keep as it was sent.
    unkept: Option<TargetStatus>,
}

/// What was read of a ScaledObject.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) scaled_object: String,
    pub(crate) found: Fact<Scaler>,
    /// When the read began.
    pub(crate) begun: Instant,
}

/// What is known of a target's ScaledObject.
#[derive(Debug, Default)]
pub(crate) struct Scaling {
    /// What was read last.
    pub(crate) known: Option<Reading>,
    /// The one that is being read, until it is another than it was, and by which look.
    pub(crate) looking: Option<(String, u64)>,
    /// Looks that have begun.
    pub(crate) looks: u64,
}

impl Memory {
    fn all(&self) -> MutexGuard<'_, HashMap<Key, OfWorkload>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Works on what is remembered of one workload.
    pub(crate) fn of<T>(&self, key: &Key, work: impl FnOnce(&mut OfWorkload) -> T) -> T {
        work(self.all().entry(key.clone()).or_default())
    }

    /// Works on it, unless nothing is remembered.
    pub(crate) fn peek<T>(&self, key: &Key, work: impl FnOnce(&OfWorkload) -> T) -> Option<T> {
        self.all().get(key).map(work)
    }

    /// The same, to change it.
    pub(crate) fn with<T>(&self, key: &Key, work: impl FnOnce(&mut OfWorkload) -> T) -> Option<T> {
        self.all().get_mut(key).map(work)
    }

    /// Forgets a workload that is not followed any more.
    pub(crate) fn forget(&self, key: &Key) {
        self.all().remove(key);
    }

    /// Whether a workload's pods are watched already, or those of fewer than `most` others are.
    pub(crate) fn may_watch_pods(&self, key: &Key, most: usize) -> bool {
        let all = self.all();
        all.get(key).is_some_and(|of| of.pods.is_some())
            || all.values().filter(|of| of.pods.is_some()).count() < most
    }
}

impl OfWorkload {
    /// Keeps what the registry said, and drops what nobody has asked for lately.
    pub(crate) fn answer(&mut self, image: &str, answer: Fact<ImageAnswer>) {
        self.asking.remove(image);
        let now = answer.read();
        self.images.retain(|_, one| now.duration_since(one.read()) < ANSWER_KEPT);
        self.images.insert(image.to_owned(), answer);
    }

    /// With other credentials a registry that refused may answer otherwise: only what is there stays.
    pub(crate) fn ask_with(&mut self, workload: &Workload) {
        let new = (
            workload.pull_secrets.clone(),
            workload.service_account.clone(),
            workload.placement.clone(),
        );
        if self.asked_with.as_ref() != Some(&new) {
            let is_there = |answer: &Fact<ImageAnswer>| matches!(answer.value(), Some(ImageAnswer::Present { missing_platforms, .. }) if missing_platforms.is_empty());
            self.images.retain(|_, answer| is_there(answer));
            self.asked_with = Some(new);
        }
    }

    /// Counts a write that failed; returns how long to wait before the next. One that an event has brought
    /// forward does not count: the events of one rollout would turn seconds of outage into minutes of waiting.
    pub(crate) fn failed(&mut self, now: Instant) -> Duration {
        let wait = match self.retry {
            Some((due, _)) if now < due => return due - now,
            Some((_, wait)) => (wait * 2).min(LONGEST_WAIT),
            None => FIRST_WAIT,
        };
        self.retry = Some((now + wait, wait));
        wait
    }

    /// A write succeeded.
    pub(crate) fn succeeded(&mut self) {
        self.retry = None;
    }

    /// Remembers a status that was not kept as it was sent.
    pub(crate) fn settle(&mut self, unkept: Option<TargetStatus>) {
        self.unkept = unkept;
    }

    /// Whether a status was sent before and not kept: it is not sent again until it is another.
    pub(crate) fn is_settled(&self, status: &TargetStatus) -> bool {
        self.unkept.as_ref() == Some(status)
    }

    /// Keeps an apply that was refused, counting those in a row.
    pub(crate) fn refuse(&mut self, new: Refused) {
        let times = self
            .refused
            .as_ref()
            .filter(|old| old.release == new.release && old.attempt == new.attempt)
            .map_or(0, |old| old.times);
        self.refused = Some(Refused { times: times.saturating_add(1), ..new });
    }

    /// Keeps a write of a pause that was refused, counting those in a row.
    pub(crate) fn refuse_pause(&mut self, new: PauseRefused) {
        let is_same = |old: &&PauseRefused| {
            old.scaled_object == new.scaled_object && old.is_drop == new.is_drop
        };
        let times = self.pause_refused.as_ref().filter(is_same).map_or(0, |old| old.times);
        self.pause_refused = Some(PauseRefused { times: times.saturating_add(1), ..new });
    }

    /// Which notices of a pass are new.
    pub(crate) fn new_events(&mut self, notices: Vec<Notice>) -> Vec<Notice> {
        let new_events =
            notices.iter().filter(|one| !self.recorded.contains(one)).cloned().collect();
        self.recorded = notices;
        new_events
    }
}

/// The first wait of a workload whose write failed at `now`, until `until`.
pub(crate) fn wait_until(now: Timestamp, until: Timestamp) -> Duration {
    Duration::try_from(until.duration_since(now)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_only_once_it_has_passed() {
        let (mut of, start) = (OfWorkload::default(), Instant::now());
        let waits = [0, 0, 0, 1, 2, 3, 7, 8, 15, 31, 63, 127, 255, 511]
            .map(|second| of.failed(start + Duration::from_secs(second)).as_secs());
        assert_eq!(waits, [1, 1, 1, 2, 1, 4, 8, 7, 16, 32, 64, 128, 256, 300]);
        of.succeeded();
        assert_eq!(of.failed(start), FIRST_WAIT);
    }
}
