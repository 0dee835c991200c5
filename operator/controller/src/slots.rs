//! Which workloads are starting a rollout, and which wait for others.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
};

use belay_engine::plan::{Demand, Slot};

use crate::{key::Key, stores::TargetId};

#[derive(Default)]
pub(crate) struct Slots(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    /// The target of each workload whose rollout was decided and does not show in a Release yet.
    starting: HashMap<Key, TargetId>,
    /// Only the first is woken, and wakes the next as it leaves. Waking all at the end of each rollout would
    /// make the cost of a release grow with the square of its targets.
    line: VecDeque<Key>,
    waiting_for_success: HashSet<Key>,
}

impl Slots {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records what a workload's plan demands. Returns the workload whose turn it may now be.
    pub(crate) fn update(
        &self,
        key: &Key,
        target: Option<&TargetId>,
        demand: Demand,
    ) -> Option<Key> {
        let mut inner = self.inner();
        let held = inner.starting.remove(key).is_some();
        let target =
            target.filter(|_| demand.slot == Slot::Hold || demand.slot == Slot::Keep && held);
        inner.starting.extend(target.map(|target| (key.clone(), target.clone())));
        if demand.waits_for_success {
            inner.waiting_for_success.insert(key.clone());
        } else {
            inner.waiting_for_success.remove(key);
        }
        let waited = inner.line.contains(key);
        if !demand.waits_for_slot {
            inner.line.retain(|other| other != key);
        } else if !waited {
            inner.line.push_back(key.clone());
        }
        let makes_way = held && target.is_none() || waited && !demand.waits_for_slot;
        inner.line.front().filter(|_| makes_way).cloned()
    }

    /// The targets whose rollouts have begun and do not show yet.
    pub(crate) fn starting(&self) -> Vec<TargetId> {
        self.inner().starting.values().cloned().collect()
    }

    /// The workloads to reconcile when a rollout has ended.
    pub(crate) fn waiting(&self) -> Vec<Key> {
        let inner = self.inner();
        inner.line.front().into_iter().chain(&inner.waiting_for_success).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_held_under_the_latest_name_until_it_is_freed() {
        let (slots, web) = (Slots::default(), Key::new("shop", "web"));
        for (name, slot, holds) in [
            (Some("web"), Slot::Keep, false),
            (Some("web"), Slot::Hold, true),
            (Some("renamed"), Slot::Keep, true),
            (None, Slot::Keep, false),
            (Some("web"), Slot::Hold, true),
            (Some("web"), Slot::Free, false),
        ] {
            let target = name.map(|name| ("shop".to_owned(), name.to_owned()));
            slots.update(&web, target.as_ref(), Demand { slot, ..Demand::default() });
            assert_eq!(
                slots.starting(),
                Vec::from_iter(target.filter(|_| holds)),
                "{name:?} {slot:?}"
            );
        }
    }

    #[test]
    fn those_in_line_are_woken_one_by_one_in_their_order() {
        let (slots, key, idle) =
            (Slots::default(), |name| Key::new("shop", name), Demand::default());
        let waits = Demand { waits_for_slot: true, ..idle };
        for (name, demand, woken, after_a_rollout) in [
            ("c", waits, None, &["c"][..]),
            ("b", waits, None, &["c"]),
            ("a", waits, None, &["c"]),
            ("c", waits, None, &["c"]),
            ("other", idle, None, &["c"]),
            ("c", Demand { slot: Slot::Hold, ..idle }, Some("b"), &["b"]),
            ("c", idle, Some("b"), &["b"]),
            ("b", Demand { waits_for_success: true, ..idle }, Some("a"), &["a", "b"]),
            ("a", idle, None, &["b"]),
            ("b", idle, None, &[]),
        ] {
            let target = ("shop".to_owned(), name.to_owned());
            assert_eq!(
                slots.update(&key(name), Some(&target), demand),
                woken.map(key),
                "{name} {demand:?}"
            );
            assert_eq!(
                slots.waiting(),
                after_a_rollout.iter().copied().map(key).collect::<Vec<_>>()
            );
        }
    }
}
