//! What `status` reads for one target.

use crate::read::SnapshotParts;

/// The parts that describe the target itself. A watch reads these.
pub(super) const BASIC: SnapshotParts = SnapshotParts {
    releases: true,
    rollbacks: false,
    policies: false,
    replica_sets: true,
    controller_revisions: false,
    pods: true,
    helm_records: true,
    operator: false,
    group: true,
    member_snapshots: false,
    surroundings: false,
    neighbours: false,
    lease: true,
};

/// All that a diagnosis may need.
pub(crate) const FULL: SnapshotParts = SnapshotParts {
    controller_revisions: true,
    operator: true,
    rollbacks: true,
    policies: true,
    member_snapshots: true,
    surroundings: true,
    neighbours: true,
    ..BASIC
};
