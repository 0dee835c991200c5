//! Tracks which targets are starting a rollout, and which wait for others.
//!
//! Only a limited number of rollouts may run at once. A rollout shows in a Release only some writes
//! after it was decided, so without this list many targets could take the same free slot.

use std::{
    collections::{HashSet, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
};

use belay_engine::plan::{SharedLimitDemand, Slot};

use crate::key::TargetId;

#[derive(Default)]
pub(crate) struct RolloutSlots(Mutex<SlotState>);

#[derive(Default)]
struct SlotState {
    /// Targets whose rollout is decided but does not show in a Release yet.
    starting: HashSet<TargetId>,
    /// The targets that wait for a rollout slot, in the order of their arrival. Only the first is
    /// woken, and it wakes the next when it stops waiting. Waking all of them after each rollout
    /// would take a number of reconciles that grows with the square of the number of targets.
    waiting_order: VecDeque<TargetId>,
    /// The same targets, for quick lookup.
    waiting_for_slot: HashSet<TargetId>,
    /// The targets that wait until a version has succeeded on another target.
    waiting_for_success: HashSet<TargetId>,
}

impl SlotState {
    /// Adds the target to those that wait for a slot, or removes it. A target that already waits
    /// keeps its place. Returns whether the target has stopped waiting.
    fn update_wait_for_slot(&mut self, target: &TargetId, demand: SharedLimitDemand) -> bool {
        if demand.waits_for_slot {
            let is_new = self.waiting_for_slot.insert(target.clone());
            if is_new {
                self.waiting_order.push_back(target.clone());
            }
            return false;
        }

        let was_waiting = self.waiting_for_slot.remove(target);
        if was_waiting {
            self.waiting_order.retain(|other| other != target);
        }
        was_waiting
    }
}

impl RolloutSlots {
    fn state(&self) -> MutexGuard<'_, SlotState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether the target's plan holds or waits for a slot. Returns the waiting target to
    /// wake, if a slot may have become free for it.
    pub(crate) fn update(&self, target: &TargetId, demand: SharedLimitDemand) -> Option<TargetId> {
        let mut state = self.state();
        let held_before = state.starting.remove(target);
        let holds_now = match demand.slot {
            Slot::Take => true,
            Slot::Keep => held_before,
            Slot::Free => false,
        };
        if holds_now {
            state.starting.insert(target.clone());
        }

        if demand.waits_for_success {
            state.waiting_for_success.insert(target.clone());
        } else {
            state.waiting_for_success.remove(target);
        }

        let stops_waiting = state.update_wait_for_slot(target, demand);

        let frees_slot = held_before && !holds_now;
        if frees_slot || stops_waiting { state.waiting_order.front().cloned() } else { None }
    }

    pub(crate) fn starting_targets(&self) -> Vec<TargetId> {
        self.state().starting.iter().cloned().collect()
    }

    /// The targets to reconcile when a rollout has ended.
    pub(crate) fn targets_to_wake(&self) -> Vec<TargetId> {
        let state = self.state();
        state.waiting_order.front().into_iter().chain(&state.waiting_for_success).cloned().collect()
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
        let slots = RolloutSlots::default();
        for (slot, held) in [(Slot::Keep, 0), (Slot::Take, 1), (Slot::Keep, 1), (Slot::Free, 0)] {
            slots
                .update(&target("web"), SharedLimitDemand { slot, ..SharedLimitDemand::default() });
            assert_eq!(slots.starting_targets(), vec![target("web"); held], "{slot:?}");
        }
    }

    #[test]
    fn waiting_targets_are_woken_one_by_one_in_order() {
        let slots = RolloutSlots::default();
        let idle = SharedLimitDemand::default();
        let waits = SharedLimitDemand { waits_for_slot: true, ..idle };
        for (name, demand, woken, after_a_rollout) in [
            ("c", waits, None, &["c"][..]),
            ("b", waits, None, &["c"]),
            ("a", waits, None, &["c"]),
            ("c", waits, None, &["c"]),
            ("other", idle, None, &["c"]),
            ("c", SharedLimitDemand { slot: Slot::Take, ..idle }, Some("b"), &["b"]),
            ("c", idle, Some("b"), &["b"]),
            ("b", SharedLimitDemand { waits_for_success: true, ..idle }, Some("a"), &["a", "b"]),
            ("a", idle, None, &["b"]),
            ("b", idle, None, &[]),
        ] {
            assert_eq!(slots.update(&target(name), demand), woken.map(target), "{name} {demand:?}");
            assert_eq!(
                slots.targets_to_wake(),
                after_a_rollout.iter().copied().map(target).collect::<Vec<_>>()
            );
        }
    }
}
