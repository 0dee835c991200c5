//! Finds out why the operator cannot, or probably cannot, log in to a workload's registry.
//!
//! The operator needs a pull secret of the pods for that, and the permission to read it, which the
//! chart's `registry.pullSecretNamespaces` grants. The registry only says that it denied the
//! request, so this module works out what is missing.

use belay_api::target::{Note, TargetStatus};
use belay_engine::advice::{OwnValues, Suggestion};
use kube::{ResourceExt as _, api::DynamicObject};

use super::{
    operator::{OperatorDeployment, OperatorName},
    problem::SetupProblem,
};
use crate::facts::{live::parse_workload, obstacle::note_message};

/// Finds what the operator lacks to log in. `operator` is `None` if its values are unknown.
pub(super) fn find_problem(
    object: &DynamicObject,
    status: &TargetStatus,
    operator: Option<&OperatorDeployment>,
) -> Option<SetupProblem> {
    let lease = OperatorName::from_status(status)?;
    let namespace = object.namespace()?;
    let RoleBinding { role, arguments } = RoleBinding::new(&namespace, lease, operator);

    let mut values = OwnValues::default();
    let fixes = match operator {
        Some(operator) if operator.allow_pull_secrets(&namespace, &mut values) => {
            operator.steps_to_set(&values)
        }
        // A list that is unknown cannot be printed whole. No upgrade removes this RoleBinding.
        _ => vec![Suggestion::Kubectl(format!("kubectl {arguments}"))],
    };
    if note_message(status, Note::PullSecretsForbidden).is_some() {
        let message = format!("its namespace lacks a RoleBinding to the ClusterRole {role}");
        return Some(SetupProblem::certain(message, fixes));
    }

    let is_denied = note_message(status, Note::PullSecretMissing).is_some();
    let secrets = pull_secret_names(object);
    if let Some(operator) = operator
        && !operator.values.registry.read_pull_secrets
    {
        let cause = if is_denied {
            "its registry is private"
        } else if !secrets.is_empty() && !needs_no_pull_secret(object, operator) {
            "its pods have a pull secret"
        } else {
            return None;
        };
        let message = format!("{cause}, but the operator reads no pull secrets");
        return Some(SetupProblem { message, fixes, is_guess: !is_denied });
    }

    if !is_denied {
        return None;
    }
    let message = if operator.is_some() && !secrets.is_empty() {
        let secrets = secrets.join(", ");
        format!(
            "its registry is private, and the pods' pull secret {secrets} is missing or has no \
             login for that host"
        )
    } else {
        format!(
            "its registry is private: the operator needs a pull secret of the pods for that host, \
             and Belay's value registry.pullSecretNamespaces must list {namespace}"
        )
    };
    Some(SetupProblem::certain(message, Vec::new()))
}

/// The RoleBinding that lets the operator read the pull secrets of one namespace.
pub struct RoleBinding {
    /// The name of the ClusterRole that it refers to.
    pub role: String,
    /// The arguments with which kubectl creates it.
    pub arguments: String,
}

impl RoleBinding {
    pub fn for_operator(namespace: &str, operator: &OperatorDeployment) -> Self {
        let lease = OperatorName { namespace: &operator.namespace, name: &operator.name };
        Self::new(namespace, lease, Some(operator))
    }

    fn new(
        namespace: &str,
        lease: OperatorName<'_>,
        operator: Option<&OperatorDeployment>,
    ) -> Self {
        // The chart names its roles after the operator's Lease.
        let role = format!("{}:{}:pull-secrets", lease.namespace, lease.name);

        let account = operator.and_then(|operator| operator.service_account.as_deref());
        let account = account.unwrap_or(lease.name);
        let arguments = format!(
            "create rolebinding belay-pull-secrets -n {namespace} --clusterrole={role} \
             --serviceaccount={}:{account}",
            lease.namespace
        );
        Self { role, arguments }
    }
}

fn pull_secret_names(object: &DynamicObject) -> Vec<String> {
    let workload = parse_workload(object);
    let secrets = workload.spec.pod().and_then(|pod| pod.image_pull_secrets.as_ref());
    secrets.into_iter().flatten().map(|secret| secret.name.clone()).collect()
}

/// Whether the operator has a login of its own, or does not check the workload's image.
fn needs_no_pull_secret(object: &DynamicObject, operator: &OperatorDeployment) -> bool {
    // The annotation counts with any prefix.
    let skips_check = object
        .annotations()
        .iter()
        .any(|(key, value)| key.ends_with("/image-check") && value == "skip");
    operator.values.registry.has_own_login || skips_check
}
