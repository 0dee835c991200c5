//! Says how much of a target to read.

/// What to read into a [`Snapshot`](crate::facts::snapshot::Snapshot), besides the ReleaseTarget
/// and the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SnapshotParts {
    pub releases: bool,
    pub rollbacks: bool,
    pub policies: bool,
    /// The workload's ReplicaSets. Only a Deployment has them.
    pub replica_sets: bool,
    /// What a StatefulSet has in their place.
    pub controller_revisions: bool,
    pub pods: bool,
    /// The records of the Helm release that the workload belongs to.
    pub helm_records: bool,
    /// The operator's Deployments, and the state of the namespaces in which it may write.
    pub operator: bool,
    /// The members of its group.
    pub group: bool,
    /// A snapshot of each member of its group, with its Releases. Planning a rollback needs them.
    pub member_snapshots: bool,
    /// With those snapshots, the other members' ReplicaSets and pods.
    pub member_pods: bool,
    /// The migration's Job, and the namespace's hold.
    pub surroundings: bool,
    /// The autoscaler and the workloads left behind. Finding them lists the whole namespace.
    pub neighbours: bool,
    /// Whether its operator runs, and with which settings.
    pub lease: bool,
}

impl SnapshotParts {
    /// All that a diagnosis may need.
    pub const ALL: Self = Self {
        releases: true,
        rollbacks: true,
        policies: true,
        replica_sets: true,
        controller_revisions: true,
        pods: true,
        helm_records: true,
        operator: true,
        group: true,
        member_snapshots: true,
        member_pods: false,
        surroundings: true,
        neighbours: true,
        lease: true,
    };

    /// What the plan of an update or a rollback needs, and whether an operator will carry it out.
    pub fn for_plan() -> Self {
        Self {
            releases: true,
            rollbacks: true,
            member_snapshots: true,
            lease: true,
            ..Self::default()
        }
    }
}
