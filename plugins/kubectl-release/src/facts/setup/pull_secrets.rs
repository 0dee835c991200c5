//! Finds out why the operator cannot, or probably cannot, log in to a workload's registry.
//!
//! The operator needs three things for that: a pull secret of the pods, the chart's
//! `registry.readPullSecrets`, and a RoleBinding in the workload's namespace. The registry only
//! says that it denied the request, so this module works out which of the three is missing.

use belay_api::target::{Note, TargetStatus};
use belay_engine::advice::Suggestion;
use kube::{ResourceExt as _, api::DynamicObject};

use super::{
    operator::{OperatorDeployment, OperatorName},
    problem::SetupProblem,
};
use crate::facts::{live::parse_workload, obstacle::note_message};

/// Finds what the operator lacks to log in. `operator` is `None` if the user may not read its
/// Deployment.
pub(super) fn find_problem(
    object: &DynamicObject,
    status: &TargetStatus,
    operator: Option<OperatorDeployment<'_>>,
) -> Option<SetupProblem> {
    let lease = OperatorName::from_status(status)?;
    let RoleBinding { role, arguments } = RoleBinding::new(&object.namespace()?, lease, operator);
    let command = Suggestion::Kubectl(format!("kubectl {arguments}"));
    if note_message(status, Note::PullSecretsForbidden).is_some() {
        let message = format!("its namespace lacks a RoleBinding to the ClusterRole {role}");
        return Some(SetupProblem::certain(message, vec![command]));
    }

    let is_denied = note_message(status, Note::PullSecretMissing).is_some();
    let secrets = pull_secret_names(object);
    if let Some(operator) = operator
        && !operator.has_option("read-pull-secrets")
    {
        let cause = if is_denied {
            "its registry is private"
        } else if !secrets.is_empty() && !needs_no_pull_secret(object, operator) {
            "its pods have a pull secret"
        } else {
            return None;
        };
        let message = format!(
            "{cause}, but the operator reads no pull secrets: Belay's value \
             registry.readPullSecrets is false"
        );

        let mut fixes = vec![operator.command_to_enable("registry.readPullSecrets")];
        // With `scope: namespace`, the chart's own Role grants this, so no RoleBinding is needed.
        if !operator.is_namespaced() {
            fixes.push(command);
        }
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
             Belay's value registry.readPullSecrets, and in this namespace a RoleBinding to the \
             ClusterRole {role}"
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
    pub fn for_operator(namespace: &str, operator: OperatorDeployment<'_>) -> Self {
        let home = operator.0.namespace().unwrap_or_default();
        let name = operator.0.name_any();
        Self::new(namespace, OperatorName { namespace: &home, name: &name }, Some(operator))
    }

    fn new(
        namespace: &str,
        lease: OperatorName<'_>,
        operator: Option<OperatorDeployment<'_>>,
    ) -> Self {
        // The chart names its roles after the operator's Lease.
        let role = format!("{}:{}:pull-secrets", lease.namespace, lease.name);

        let account = operator.and_then(OperatorDeployment::service_account).unwrap_or(lease.name);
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
fn needs_no_pull_secret(object: &DynamicObject, operator: OperatorDeployment<'_>) -> bool {
    // The annotation counts with any prefix.
    let skips_check = object
        .annotations()
        .iter()
        .any(|(key, value)| key.ends_with("/image-check") && value == "skip");
    operator.has_own_login() || skips_check
}
