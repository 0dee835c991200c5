//! Keeps an automatic rollback away from a version that was crashing when it was replaced.
//!
//! Say that 1.1.0 begins to crash after its bake, and that its fix 1.1.1 fails too. A rollback to
//! 1.1.0 would help nobody, so Belay goes to 1.0.0. But an outage makes pods crash as well, and
//! only the pods of 1.0.0 can show the difference. If they fail too, nothing speaks against 1.1.0,
//! and the same Rollback goes there after all.

use belay_api::{Release, Rollback, conditions::AT_FAULT, reasons::AtFaultReason};

use crate::{
    history::{
        end_time, is_proven, is_system, last_activation, name, named_destination, reason,
        to_release_name, was_crashing,
    },
    plan::{group, target_view::Target},
};

/// Moves the Releases that were crashing when they were replaced behind the others. It stops at the
/// first Release with a migration, because earlier ones never ran on its schema. While the
/// annotation `before` is set, every Release counts as having one.
pub(crate) fn put_crashing_last(target: &Target<'_>, destinations: &mut [&Release]) {
    let first_migrated = destinations.iter().position(|release| {
        group::has_migration(target) || target.migration_record(release).is_some()
    });
    let reachable = first_migrated.map_or(destinations.len(), |position| position + 1);
    if let Some(reachable) = destinations.get_mut(..reachable) {
        // The sort is stable, so within each of the two kinds the nearest Release stays first.
        reachable.sort_by_key(|release| was_crashing(release));
    }
}

/// The crashing Release that a Rollback has skipped, once the Rollback's own pods have failed too.
pub(crate) fn skipped_in_outage<'a>(
    target: &Target<'a>,
    rollback: &Rollback,
    from: &Release,
) -> Option<&'a Release> {
    let has_belay_chosen = is_system(rollback) && named_destination(rollback).is_none();
    if !has_belay_chosen || reason(from, AT_FAULT) != Some(AtFaultReason::PreviousFailedToo) {
        return None;
    }

    // Find the Release that the failed one replaced.
    let replaced_at = last_activation(from)?.start_time.0;
    let predecessor = target.releases().find(|release| {
        last_activation(release)
            .is_some_and(|run| run.start_time.0 < replaced_at && end_time(run) >= Some(replaced_at))
    })?;

    let was_skipped = to_release_name(rollback) != Some(name(predecessor));
    let has_own_block =
        target.block(predecessor).is_some_and(|block| block.is_in_effect_at(target.now));
    if was_skipped && was_crashing(predecessor) && is_proven(predecessor) && !has_own_block {
        Some(predecessor)
    } else {
        None
    }
}
