//! Keeps the [log of holds](crate::stored::hold_log) up to date. No decision reads it.

use belay_api::{
    Release,
    annotations::{AnnotationKey, Mode},
};
use jiff::Timestamp;

use crate::{
    observed::ReleaseLimit,
    plan::{Step, common::objects::annotate_release, target_view::Target},
    stored::{
        held_by::HoldRecord,
        hold_log::{LoggedHold, MAX_LOGGED_HOLDS},
    },
};

/// Returns the next write. It ends the entries of holds that are over, or else adds a new hold.
pub(super) fn next_write(target: &Target<'_>) -> Option<Step> {
    // While the namespace cannot be read, nobody knows whether its freeze has ended. The limit on
    // Releases is an annotation of the namespace too, and it records that the read has failed.
    let is_namespace_unread =
        matches!(target.neighbours.release_limit, ReleaseLimit::Unknown { .. });
    if target.settings.mode == Mode::Observe || is_namespace_unread {
        return None;
    }

    // The loop removes the holds that have an open entry, and ends the entries that have no hold.
    let mut unlogged = holds_in_force(target);

    for release in target.releases() {
        let mut entries = LoggedHold::all_from_release(release, &target.operator.prefix);
        let mut has_changed = false;
        for entry in entries.iter_mut().filter(|entry| entry.end.is_none()) {
            if let Some(position) = unlogged.iter().position(|hold| is_same(hold, entry)) {
                unlogged.remove(position);
            } else {
                entry.end = Some(target.now);
                has_changed = true;
            }
        }
        if has_changed {
            return Some(write_log(release, &entries));
        }
    }

    let hold = unlogged.pop()?;
    let release = target.active_or_last()?;
    let mut entries = LoggedHold::all_from_release(release, &target.operator.prefix);
    entries.push(hold);
    while entries.len() > MAX_LOGGED_HOLDS {
        // Drop the oldest entry that has ended, or the oldest of all if none has.
        let oldest = entries.iter().position(|entry| entry.end.is_some()).unwrap_or(0);
        entries.remove(oldest);
    }
    Some(write_log(release, &entries))
}

/// The workload's hold and its namespace's freeze, as entries that have not ended.
fn holds_in_force(target: &Target<'_>) -> Vec<LoggedHold> {
    let mut holds = Vec::new();
    if target.settings.hold.is_some() {
        holds.push(open_entry(target.hold_record(), target.now));
    }
    if target.settings.is_frozen {
        let entry = open_entry(target.neighbours.frozen_by.clone(), target.now);
        holds.push(LoggedHold { is_freeze: true, ..entry });
    }
    holds
}

/// The entry of a hold that has not ended. Without a record, it starts `now`.
fn open_entry(record: Option<HoldRecord>, now: Timestamp) -> LoggedHold {
    LoggedHold {
        is_freeze: false,
        start: record.as_ref().map_or(now, |record| record.time),
        end: None,
        by: record.as_ref().map(|record| record.by.clone()),
        reason: record.and_then(|record| record.reason),
    }
}

/// Whether a log entry is about this hold. Without the annotation `held-by`, a hold's start is
/// unknown and cannot be compared.
fn is_same(hold: &LoggedHold, entry: &LoggedHold) -> bool {
    hold.is_freeze == entry.is_freeze
        && hold.by == entry.by
        && hold.reason == entry.reason
        && (hold.by.is_none() || hold.start == entry.start)
}

fn write_log(release: &Release, entries: &[LoggedHold]) -> Step {
    annotate_release(release, AnnotationKey::HoldLog, LoggedHold::to_annotation(entries))
}
