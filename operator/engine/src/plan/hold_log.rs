//! Keeps the [log of holds](crate::hold_log) up to date. No decision reads it.

use belay_api::{
    Release,
    annotations::{AnnotationKey, Mode},
};

use crate::{
    hold::HoldRecord,
    hold_log::{LIMIT, LoggedHold},
    observed::ReleaseLimit,
    plan::{Step, common::objects::annotate_release, target::Target},
};

/// Returns the next write. It ends the entries of holds that are over, or else adds a new hold.
pub(super) fn next_write(target: &Target<'_>) -> Option<Step> {
    // While the namespace cannot be read, nobody knows whether its freeze has ended.
    let is_namespace_unread =
        matches!(target.neighbours.release_limit, ReleaseLimit::Unknown { .. });
    if target.config.mode == Mode::Observe || is_namespace_unread {
        return None;
    }

    let mut unlogged = in_force(target);

    for release in target.releases() {
        let mut entries = LoggedHold::all(release, &target.settings.prefix);
        let mut has_ended = false;
        for entry in entries.iter_mut().filter(|entry| entry.end.is_none()) {
            if let Some(position) = unlogged.iter().position(|hold| is_same(hold, entry)) {
                unlogged.remove(position);
            } else {
                entry.end = Some(target.now);
                has_ended = true;
            }
        }
        if has_ended {
            return Some(write(release, &entries));
        }
    }

    let hold = unlogged.pop()?;
    let release = target.active_or_last()?;
    let mut entries = LoggedHold::all(release, &target.settings.prefix);
    entries.push(hold);
    while entries.len() > LIMIT {
        let oldest = entries.iter().position(|entry| entry.end.is_some()).unwrap_or(0);
        entries.remove(oldest);
    }
    Some(write(release, &entries))
}

fn in_force(target: &Target<'_>) -> Vec<LoggedHold> {
    let entry = |freeze, record: Option<HoldRecord>| LoggedHold {
        freeze,
        start: record.as_ref().map_or(target.now, |record| record.time),
        end: None,
        by: record.as_ref().map(|record| record.by.clone()),
        reason: record.and_then(|record| record.reason),
    };

    let mut holds = Vec::new();
    if target.config.hold.is_some() {
        holds.push(entry(false, target.hold_record()));
    }
    if target.config.is_frozen {
        holds.push(entry(true, target.neighbours.frozen_by.clone()));
    }
    holds
}

/// Whether a log entry is about this hold. Without the annotation `held-by`, a hold's start is
/// unknown and cannot be compared.
fn is_same(hold: &LoggedHold, entry: &LoggedHold) -> bool {
    (hold.freeze, &hold.by, &hold.reason) == (entry.freeze, &entry.by, &entry.reason)
        && (hold.by.is_none() || hold.start == entry.start)
}

fn write(release: &Release, entries: &[LoggedHold]) -> Step {
    annotate_release(release, AnnotationKey::HoldLog, serde_json::json!(entries).to_string())
}
