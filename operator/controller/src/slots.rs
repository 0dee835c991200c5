//! Which targets are starting a rollout, and which wait for others.

use std::{
    collections::{HashSet, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
};

use belay_engine::plan::{Demand, Slot};

use crate::key::TargetId;

#[derive(Default)]
pub(crate) struct Slots(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    /// Targets whose rollout is decided but does not show in a Release yet.
    starting: HashSet<TargetId>,
    /// The targets that wait for a rollout slot. Only the first is woken, and it wakes the next when it
    /// leaves the line. Waking all of them after each rollout would take a number of reconciles that grows
    /// with the square of the number of targets.
    line: VecDeque<TargetId>,
    in_line: HashSet<TargetId>,
    waiting_for_success: HashSet<TargetId>,
}

impl Slots {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether the target's plan holds or waits for a slot. Returns the waiting target to wake, if a
    /// slot may have become free for it.
    pub(crate) fn update(&self, target: &TargetId, demand: Demand) -> Option<TargetId> {
        let mut inner = self.inner();
        let held = inner.starting.remove(target);
        let holds = demand.slot == Slot::Hold || demand.slot == Slot::Keep && held;
        if holds {
            inner.starting.insert(target.clone());
        }
        if demand.waits_for_success {
            inner.waiting_for_success.insert(target.clone());
        } else {
            inner.waiting_for_success.remove(target);
        }
        let leaves_line = !demand.waits_for_slot && inner.in_line.remove(target);
        if leaves_line {
            inner.line.retain(|other| other != target);
        } else if demand.waits_for_slot && inner.in_line.insert(target.clone()) {
            inner.line.push_back(target.clone());
        }
        inner.line.front().filter(|_| held && !holds || leaves_line).cloned()
    }

    pub(crate) fn starting(&self) -> Vec<TargetId> {
        self.inner().starting.iter().cloned().collect()
    }

    /// The targets to reconcile when a rollout has ended.
    pub(crate) fn waiting(&self) -> Vec<TargetId> {
        let inner = self.inner();
        inner.line.front().into_iter().chain(&inner.waiting_for_success).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(name: &str) -> TargetId {
        TargetId::new("shop", name)
    }

    #[test]
    fn a_slot_is_held_until_it_is_freed() {
        let slots = Slots::default();
        for (slot, held) in [(Slot::Keep, 0), (Slot::Hold, 1), (Slot::Keep, 1), (Slot::Free, 0)] {
            slots.update(&target("web"), Demand { slot, ..Demand::default() });
            assert_eq!(slots.starting(), vec![target("web"); held], "{slot:?}");
        }
    }

    #[test]
    fn those_in_line_are_woken_one_by_one_in_their_order() {
        let (slots, idle) = (Slots::default(), Demand::default());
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
            assert_eq!(slots.update(&target(name), demand), woken.map(target), "{name} {demand:?}");
            assert_eq!(
                slots.waiting(),
                after_a_rollout.iter().copied().map(target).collect::<Vec<_>>()
            );
        }
    }
}
