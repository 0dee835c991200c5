//! Another member of a target's group.

use std::{ops::Deref, sync::Arc};

use belay_api::{
    AnnotationPrefix, Release, Rollback, annotations::AnnotationKey, reasons::ActiveReason,
    target::TargetStatus,
};
use serde::{Deserialize, Serialize};

use super::WorkloadFacts;
use crate::history::{created, has_ended, open_activation, reason};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Peer {
    pub workload: WorkloadFacts,
    /// Its ReleaseTarget's status, which may lag behind its Releases.
    pub status: Option<TargetStatus>,
    /// Only those for which [`Peer::needs`] holds, and the one that its status names as wanted.
    pub releases: Vec<Arc<Release>>,
    /// The one that [`Peer::current_rollback`] picks.
    pub rollback: Option<Arc<Rollback>>,
}

impl Peer {
    /// Each member reads all others, so the size of a group is limited.
    pub const MAX_MEMBERS: usize = 50;

    /// Whether other members must see this Release: it is active or blocked, or it has a migration and
    /// no later Release has superseded it.
    pub fn needs(release: &Release, prefix: &AnnotationPrefix) -> bool {
        let annotations = release.metadata.annotations.as_ref();
        let has = |key: String| annotations.is_some_and(|all| all.contains_key(&key));
        open_activation(release).is_some()
            || has(prefix.key(AnnotationKey::Blocked))
            || (has(prefix.key(AnnotationKey::Migration))
                && reason(release, "Active") != Some(ActiveReason::Superseded))
    }

    /// A Rollback that has not ended, or else the newest.
    pub fn current_rollback<R: Deref<Target = Rollback>>(
        all: impl Iterator<Item = R>,
    ) -> Option<R> {
        all.max_by_key(|one| (!has_ended(one), created(&one.metadata)))
    }
}
