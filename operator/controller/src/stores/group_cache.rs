//! What the stores have derived from the members of each group. `groups` fills it.

use std::{collections::HashMap, sync::Arc};

use belay_engine::group::{Fingerprint, Group, Peer};

use super::workloads::Workload;
use crate::key::{NamespacedName, TargetId, WorkloadId};

#[derive(Default)]
pub(super) struct Groups {
    /// The summary of each member, which the other members of its group read.
    pub(super) members: HashMap<WorkloadId, Arc<Peer>>,
    pub(super) by_name: HashMap<NamespacedName, Arc<Group>>,
    /// The targets of each group's members.
    pub(super) targets: HashMap<NamespacedName, Vec<TargetId>>,
    /// What each group looked like when its members were last queued.
    pub(super) fingerprints: HashMap<NamespacedName, Fingerprint>,
}

impl Groups {
    pub(super) fn forget(&mut self, workload: &Workload) {
        if let Some(group) = workload.group_id() {
            self.members.remove(&workload.id);
            self.by_name.remove(&group);
        }
    }

    /// Forgets the group's last fingerprint. The caller queues all members anyway, because one has
    /// joined or left.
    pub(super) fn forget_fingerprint(&mut self, workload: &Workload) {
        if let Some(group) = workload.group_id() {
            self.fingerprints.remove(&group);
        }
    }
}
