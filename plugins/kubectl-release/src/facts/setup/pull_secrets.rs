//! Finds out why the operator cannot, or probably cannot, log in to a workload's registry.
//!
//! The operator needs three things for that: a pull secret of the pods, the chart's
//! `registry.readPullSecrets`, and a RoleBinding in the workload's namespace. The registry only
//! says that it denied the request, so this module works out which of the three is missing.

use belay_api::{
    NamedValue as _,
    target::{Gate, Note, StalledReason, TargetStatus, UpdateStep},
};
use kube::{ResourceExt as _, api::DynamicObject};

use super::{
    operator::{OperatorDeployment, OperatorName},
    problem::SetupProblem,
};
use crate::facts::live::parse_workload;

// No reason in the status tells these two cases from others, so the operator's messages are
// searched for them.

/// A part of the message that the operator may not read the namespace's pull secrets.
const SECRETS_FORBIDDEN: &str = "RoleBinding";
/// A part of the message that the registry has denied an anonymous request.
const ANONYMOUS_DENIED: &str = "without a pull secret";

/// Finds what the operator lacks to log in. `operator` is `None` if the user may not read its
/// Deployment.
pub(super) fn find_problem(
    object: &DynamicObject,
    status: &TargetStatus,
    operator: Option<OperatorDeployment<'_>>,
) -> Option<SetupProblem> {
    let RoleBinding { role, command } = RoleBinding::new(&object.namespace()?, status, operator);
    if registry_message_contains(status, SECRETS_FORBIDDEN) {
        let message = format!("its namespace lacks a RoleBinding to the ClusterRole {role}");
        return Some(SetupProblem::certain(message, vec![command]));
    }

    let is_denied = registry_message_contains(status, ANONYMOUS_DENIED);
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
            "{cause}, but the operator reads no pull secrets: the chart's \
             registry.readPullSecrets is false"
        );

        let mut fixes = vec![operator.command_to_enable("registry.readPullSecrets")];
        // With `scope: namespace`, the chart's own Role grants this, so no RoleBinding is needed.
        if !operator.option_values("scope").contains(&"namespace") {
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
             the chart's registry.readPullSecrets, and in this namespace a RoleBinding to the \
             ClusterRole {role}"
        )
    };
    Some(SetupProblem::certain(message, Vec::new()))
}

/// The RoleBinding that lets the operator read the pull secrets of one namespace.
struct RoleBinding {
    /// The name of the ClusterRole that it refers to.
    role: String,
    /// The command that creates it.
    command: String,
}

impl RoleBinding {
    fn new(
        namespace: &str,
        status: &TargetStatus,
        operator: Option<OperatorDeployment<'_>>,
    ) -> Self {
        // The chart names its roles after the operator's Lease.
        let lease = OperatorName::from_status(status);
        let role = format!("{}:{}:pull-secrets", lease.namespace, lease.name);

        let account = operator.and_then(OperatorDeployment::service_account).unwrap_or(lease.name);
        let command = format!(
            "kubectl create rolebinding belay-pull-secrets -n {namespace} --clusterrole={role} \
             --serviceaccount={}:{account}",
            lease.namespace
        );
        Self { role, command }
    }
}

fn pull_secret_names(object: &DynamicObject) -> Vec<String> {
    let workload = parse_workload(object);
    let secrets = workload.spec.pod().and_then(|pod| pod.image_pull_secrets.as_ref());
    secrets.into_iter().flatten().map(|secret| secret.name.clone()).collect()
}

/// Whether the operator has a login of its own, or does not check the workload's image.
fn needs_no_pull_secret(object: &DynamicObject, operator: OperatorDeployment<'_>) -> bool {
    let has_login = operator.has_option("registry-credentials-file")
        || operator.has_option("registry-identity");
    // The annotation counts with any prefix.
    let skips_check = object
        .annotations()
        .iter()
        .any(|(key, value)| key.ends_with("/image-check") && value == "skip");
    has_login || skips_check
}

/// Whether a message about the source or the registry contains `text`. Other messages are not
/// searched: they quote admission policies and containers, whose text must not choose a command.
fn registry_message_contains(status: &TargetStatus, text: &str) -> bool {
    let candidates = status
        .candidates
        .iter()
        .filter(|candidate| candidate.known_gate().and_then(Gate::step) == Some(UpdateStep::Image));
    // The step `Policy` has the stalls about the source, such as `RepositoryNotFound`.
    let conditions = status.conditions.iter().filter(|condition| {
        let stall = condition.reason.parse::<StalledReason>().ok();
        stall.map(StalledReason::step) == Some(UpdateStep::Policy)
            || condition.reason == Note::SourceUnread.as_str()
    });

    let mut messages = candidates
        .filter_map(|candidate| candidate.message.as_ref())
        .chain(conditions.map(|condition| &condition.message));
    messages.any(|message| message.contains(text))
}
