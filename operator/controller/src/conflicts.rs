//! Tells an ordinary conflict from a cache that has gone wrong.
//!
//! After an ordinary conflict, the watch soon delivers the object's new version. If a write is
//! refused again and again while the cached object stays the same, that event is not coming. Only
//! a new list helps then, because the stores ignore a read that is older than their watch.

use std::time::Duration;

use belay_engine::support::backoff;
use tokio::time::Instant;

use crate::{
    key::NamespacedName,
    stores::{Kind, Revision},
};

/// The delay after an ordinary conflict, in case no watch event follows.
pub(crate) const CONFLICT_RETRY_DELAY: Duration = Duration::from_millis(500);
/// So many conflicts in a row are no longer ordinary.
const MAX_ORDINARY: u32 = 5;
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The object of a write, as the stores had it when the write was planned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WrittenObject {
    /// `None` for a Job or a pod, which the stores do not hold.
    pub(crate) kind: Option<Kind>,
    pub(crate) id: NamespacedName,
    pub(crate) cached: Option<Revision>,
}

/// The writes of one key that were refused in a row with 404 or 409.
pub(crate) struct Conflicts {
    object: WrittenObject,
    count: u32,
    retry_at: Instant,
}

/// What follows from a conflict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reaction {
    pub(crate) wait: Duration,
    pub(crate) warns: bool,
    pub(crate) lists_again: bool,
}

impl Conflicts {
    pub(crate) fn new(object: WrittenObject, now: Instant) -> Self {
        Self { object, count: 0, retry_at: now }
    }

    /// Counts a conflict. An early attempt, caused by an event about another object, does not
    /// count. Otherwise the many events of a rollout would leave the watch no time to catch up.
    pub(crate) fn record(&mut self, object: WrittenObject, now: Instant) -> Reaction {
        if object != self.object {
            *self = Self::new(object, now);
        }
        if now < self.retry_at {
            return Reaction { wait: self.retry_at - now, warns: false, lists_again: false };
        }

        self.count = self.count.saturating_add(1);
        let doublings = self.count.saturating_sub(MAX_ORDINARY);
        let wait = backoff::delay(CONFLICT_RETRY_DELAY, doublings + 1, MAX_RETRY_DELAY);
        self.retry_at = now + wait;
        Reaction { wait, warns: doublings == 1, lists_again: doublings > 0 }
    }
}

#[cfg(test)]
mod tests {
    use kube::api::ObjectMeta;

    use super::*;

    fn cached_at(version: u32) -> WrittenObject {
        let metadata =
            ObjectMeta { resource_version: Some(version.to_string()), ..ObjectMeta::default() };
        WrittenObject {
            kind: Some(Kind::Release),
            id: NamespacedName::new("shop", "web-1"),
            cached: Some(Revision::of(&metadata)),
        }
    }

    /// The reactions to twelve conflicts, each as soon as the last wait has passed.
    fn reactions(version: impl Fn(u32) -> u32) -> Vec<Reaction> {
        let mut now = Instant::now();
        let mut conflicts = Conflicts::new(cached_at(0), now);
        let react = |attempt| {
            let reaction = conflicts.record(cached_at(version(attempt)), now);
            now += reaction.wait;
            reaction
        };
        (0..12).map(react).collect()
    }

    #[test]
    fn conflicts_with_an_unchanged_cache_warn_once_and_back_off() {
        let reactions = reactions(|_| 1);

        let seconds: Vec<_> = reactions.iter().map(|reaction| reaction.wait.as_secs()).collect();
        assert_eq!(seconds, [0, 0, 0, 0, 0, 1, 2, 4, 8, 16, 30, 30]);
        for (attempt, reaction) in reactions.iter().enumerate() {
            assert_eq!((reaction.warns, reaction.lists_again), (attempt == 5, attempt >= 5));
        }
    }

    #[test]
    fn conflicts_with_a_busy_object_stay_ordinary() {
        let ordinary = Reaction { wait: CONFLICT_RETRY_DELAY, warns: false, lists_again: false };
        assert_eq!(reactions(|attempt| attempt / 3), [ordinary; 12]);
    }

    #[test]
    fn attempts_in_a_burst_count_as_one() {
        let now = Instant::now();
        let mut conflicts = Conflicts::new(cached_at(1), now);
        for _ in 0..100 {
            assert!(!conflicts.record(cached_at(1), now).lists_again);
        }
    }
}
