//! Says why a target was rolled back, also if it has only followed its group.
//!
//! Such a member has done nothing wrong. The cause is in the Releases and Rollbacks of the member
//! that went back first.

use belay_api::{Release, Rollback};
use belay_engine::{
    advice::failure_sentence,
    history::{from_release_name, is_group_rollback, is_same_tag, last_activation, name, tag},
};

use crate::facts::{
    history::{HistoryEntry, describe_requester, previous_release, rollback_cause},
    snapshot::Snapshot,
};

/// The member that a target has followed back.
pub struct Leader<'s> {
    pub member: &'s Snapshot,
    /// What happened on that member, such as `2.0.0 failed: no such image`.
    cause: String,
}

impl<'s> Leader<'s> {
    /// Returns `None` if the target went back by itself, or if no member's history says why.
    pub fn find(follower: &Snapshot, members: &'s [Snapshot]) -> Option<Self> {
        let releases: Vec<_> = follower.releases.values().collect();
        let left = previous_release(&releases, follower.active_release()?)?;
        if !is_group_rollback(last_rollback_from(follower, left)?) {
            return None;
        }

        // If several members have failed, a member's own failure explains most.
        if describe_failure(left).is_some() {
            return None;
        }
        let mut others = members.iter().filter(|member| member.name != follower.name);
        others.find_map(|member| Some(Self { member, cause: why_it_left(member, tag(left))? }))
    }
}

/// Says why the target was rolled back. The `members` of its group need their Releases and
/// Rollbacks.
pub fn explain_rollback(snapshot: &Snapshot, members: &[Snapshot]) -> Option<String> {
    match Leader::find(snapshot, members) {
        Some(Leader { member, cause }) => {
            Some(format!("it went back with {}, where {cause}", member.name))
        }
        None => rollback_cause(snapshot),
    }
}

/// Says why a member has left a version, unless it has only followed too.
fn why_it_left(member: &Snapshot, version: &str) -> Option<String> {
    let mut releases = member.releases.values();
    let left = releases
        .find(|release| is_same_tag(tag(release), version) && last_activation(release).is_some())?;
    if let Some(failure) = describe_failure(left) {
        return Some(failure);
    }

    let rollback = last_rollback_from(member, left)?;
    if is_group_rollback(rollback) {
        return None;
    }
    Some(format!("{} was rolled back {}", describe_version(left), describe_requester(rollback)))
}

fn last_rollback_from<'s>(snapshot: &'s Snapshot, left: &Release) -> Option<&'s Rollback> {
    let rollbacks = snapshot.rollbacks.values();
    let from_there = rollbacks.filter(|rollback| from_release_name(rollback) == Some(name(left)));
    from_there.max_by_key(|rollback| rollback.metadata.creation_timestamp.clone())
}

fn describe_failure(release: &Release) -> Option<String> {
    failure_sentence(&describe_version(release), release)
}

fn describe_version(release: &Release) -> String {
    let entry = HistoryEntry::without_rollbacks(release);
    entry.with_label(&entry.tag)
}
