//! Which buttons the person may use. The API server still checks every write.

use belay_api::{Release, Rollback};
use belay_plugin_core::{
    Cluster,
    facts::snapshot::Snapshot,
    read::{access::Access, api::api_resource},
};
use kube::api::ApiResource;

use crate::action::ActionVerb;

/// What the person may do to one target. The default is nothing.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Permissions {
    pub(super) may_patch_workload: bool,
    pub(super) may_patch_releases: bool,
    pub(super) may_create_rollbacks: bool,
}

impl Permissions {
    /// Asks the API server. If it does not say, the button is offered, because it may work.
    pub(super) async fn read(cluster: &Cluster, snapshot: &Snapshot) -> Self {
        let releases = api_resource::<Release>();
        let rollbacks = api_resource::<Rollback>();
        let workload = async {
            let (Some(kind), Some(object)) = (&snapshot.workload_resource, snapshot.workload())
            else {
                return false;
            };
            let name = object.metadata.name.as_deref();
            cluster
                .is_allowed(Access { name, ..access("patch", kind, snapshot) })
                .await
                .unwrap_or(true)
        };

        let (may_patch_workload, releases, rollbacks) = futures::join!(
            workload,
            cluster.is_allowed(access("patch", &releases, snapshot)),
            cluster.is_allowed(access("create", &rollbacks, snapshot)),
        );
        Self {
            may_patch_workload,
            may_patch_releases: releases.unwrap_or(true),
            may_create_rollbacks: rollbacks.unwrap_or(true),
        }
    }

    /// Says which buttons are missing, and why. `has_workload` is false for a pipeline's target.
    pub(super) fn describe_lack(self, has_workload: bool) -> Option<String> {
        let mut actions = Vec::new();
        if has_workload && !self.may_patch_workload {
            actions.push("hold, resume or deploy");
        }
        if has_workload && !self.may_patch_releases {
            actions.push("approve or reject");
        }
        if !self.may_create_rollbacks {
            actions.push("roll back");
        }
        if actions.is_empty() {
            return None;
        }

        Some(format!(
            "Your Kubernetes role does not let you {} here, so the page has no buttons for that. \
             Such commands need somebody with more rights too.",
            actions.join(", nor ")
        ))
    }

    pub(super) fn allow(self, verb: ActionVerb) -> bool {
        match verb {
            ActionVerb::Approve | ActionVerb::ApproveNow | ActionVerb::Reject => {
                self.may_patch_releases
            }
            ActionVerb::Hold | ActionVerb::Resume | ActionVerb::Allow | ActionVerb::Deploy => {
                self.may_patch_workload
            }
            ActionVerb::Rollback => self.may_create_rollbacks,
        }
    }
}

fn access<'a>(verb: &'a str, kind: &'a ApiResource, snapshot: &'a Snapshot) -> Access<'a> {
    Access {
        verb,
        group: &kind.group,
        resource: &kind.plural,
        namespace: Some(&snapshot.namespace),
        name: None,
    }
}
