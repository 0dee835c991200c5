//! Limits how many targets save backups of their status at a time.
//!
//! Restoring a cluster from a backup drops the status of its objects, so Belay copies the status of
//! each Release and Rollback into an annotation. After an upgrade of Belay that can be tens of
//! thousands of writes. Without a limit they would fill the work queue and the API server, and a
//! rollback would have to compete with them.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use crate::key::Key;

/// How many keys may save backups at a time.
const MAX_TURNS: usize = 2;

/// The work queue's keys in the order in which they asked. The first [`MAX_TURNS`] may write.
#[derive(Default)]
pub(crate) struct BackupTurns(Mutex<VecDeque<Key>>);

impl BackupTurns {
    fn waiting(&self) -> MutexGuard<'_, VecDeque<Key>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the key to those that wait, and returns whether it is its turn.
    pub(crate) fn request_turn(&self, key: &Key) -> bool {
        let mut waiting = self.waiting();
        if let Some(position) = waiting.iter().position(|other| other == key) {
            return position < MAX_TURNS;
        }

        waiting.push_back(key.clone());
        waiting.len() <= MAX_TURNS
    }

    /// Ends the key's turn, if it has one, and returns the key whose turn begins.
    pub(crate) fn finish(&self, key: &Key) -> Option<Key> {
        let mut waiting = self.waiting();
        let position = waiting.iter().take(MAX_TURNS).position(|other| other == key)?;
        waiting.remove(position);

        // The others have moved up, so the first key that had to wait now has the last turn.
        waiting.get(MAX_TURNS - 1).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::TargetId;

    #[test]
    fn a_turn_passes_to_the_key_that_has_waited_longest() {
        let turns = BackupTurns::default();
        let [a, b, c, d] =
            ["a", "b", "c", "d"].map(|name| Key::Target(TargetId::new("shop", name)));
        assert_eq!(
            [&a, &b, &c, &d, &a].map(|key| turns.request_turn(key)),
            [true, true, false, false, true]
        );
        assert_eq!(turns.finish(&d), None, "it keeps its place in the line");
        assert_eq!((turns.finish(&b), turns.request_turn(&b)), (Some(c.clone()), false));
        assert_eq!([&a, &c, &d].map(|key| turns.finish(key)), [Some(d), Some(b), None]);
    }
}
