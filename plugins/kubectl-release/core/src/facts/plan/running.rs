//! Tells what a target runs now, which is where a rollback starts from.

use belay_api::{AnnotationPrefix, Release};
use belay_engine::history;

use crate::facts::{
    live::{LiveContainer, LiveWorkload},
    snapshot::Snapshot,
};

/// Returns the Release that has been activated and not yet replaced.
pub fn running_release(member: &Snapshot) -> Option<&Release> {
    member.releases.values().find(|release| history::open_activation(release).is_some())
}

/// Returns the version that a member runs, or `-` if that is unknown.
pub fn running_version(member: &Snapshot) -> &str {
    if let Some(release) = running_release(member) {
        return history::tag(release);
    }
    let current = member.status().and_then(|status| status.current.as_ref());
    current.and_then(|current| current.tag.as_deref()).unwrap_or("-")
}

/// Returns the members of the target's group that run the same version, and so roll back with it.
pub fn members_on_same_version(snapshot: &Snapshot) -> impl Iterator<Item = &Snapshot> {
    let members = snapshot.require_members().unwrap_or_default();
    members.iter().filter(|member| running_version(member) == running_version(snapshot))
}

/// Returns the containers whose images Belay updates.
pub fn followed_containers<'l>(
    snapshot: &Snapshot,
    live: &'l LiveWorkload,
    prefix: &AnnotationPrefix,
) -> Vec<&'l LiveContainer> {
    let names = snapshot.status().map(|status| status.containers.as_slice()).unwrap_or_default();
    live.followed(names, prefix)
}
