//! Finds the Rollback that activated a Release, and says who asked for it and why.

use belay_api::{Release, Rollback, release::Activation};
use belay_engine::history;
use jiff::Timestamp;

use super::find_by_name;

/// The reason of a Rollback for which the user gave none.
pub const DEFAULT_REASON: &str = "rolled back with kubectl release";

/// The Rollback that began this activation. `rollbacks` must be oldest first.
pub fn find_activating_rollback<'r>(
    release: &Release,
    activation: &Activation,
    rollbacks: impl Iterator<Item = &'r Rollback>,
) -> Option<&'r Rollback> {
    let name = history::name(release);
    rollbacks
        .filter(|rollback| history::to_release_name(rollback) == Some(name))
        .filter(|rollback| was_running_at(rollback, activation.start_time.0))
        .last()
}

fn was_running_at(rollback: &Rollback, time: Timestamp) -> bool {
    let Some(status) = &rollback.status else { return false };
    let Some(start) = &status.start_time else { return false };
    start.0 <= time && status.completion_time.as_ref().is_none_or(|end| end.0 >= time)
}

/// Returns the version of the Release that a Rollback names, or the name if that Release is gone.
pub fn version_of<'a>(releases: &[&'a Release], name: &'a str) -> &'a str {
    find_by_name(releases, name).map_or(name, history::tag)
}

/// Returns the reason of a Rollback, unless it is merely the default.
pub fn given_reason(rollback: &Rollback) -> Option<&str> {
    let reason = rollback.spec.reason.as_str();
    if reason == DEFAULT_REASON { None } else { Some(reason) }
}

/// Who asked for a Rollback, and why: `by alice: checkout is slow`.
pub fn describe_requester(rollback: &Rollback) -> String {
    let principal = &rollback.spec.initiated_by.principal;
    match given_reason(rollback) {
        Some(reason) => format!("by {principal}: {}", reason.replace(char::is_control, " ")),
        None => format!("by {principal}"),
    }
}
