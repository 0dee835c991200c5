//! Finds a setup that cannot work, and the commands that correct it.
//!
//! A workload may need something that the operator was not given, such as the permission to read
//! pull secrets. Or it may have its annotations where the operator does not look. The target's
//! status then shows only a symptom, or there is no target at all.

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::AnnotationKey,
    shell::quote,
    target::{Gate, Note, StalledReason, TargetStatus, UpdateStep},
};
use kube::{ResourceExt as _, api::DynamicObject};

use super::live::workload;
use crate::read::{
    Snapshot,
    slim::{Container, Deployment},
};

/// No cluster records where a chart came from, so commands take it from the guide's variable.
const CHART: &str = r#""${CHART:?set it to the chart of Belay}""#;

pub const INSTALL: &str = r#"helm install belay "${CHART:?set it to the chart of Belay}" -n belay-system --create-namespace"#;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub message: String,
    /// The commands that correct it, to be run in this order.
    pub fixes: Vec<String>,
    /// Whether the problem is only suspected, because nothing has failed yet.
    pub is_guess: bool,
}

/// The operator's Deployment, whose arguments show the chart's values.
#[derive(Clone, Copy)]
pub struct OperatorDeployment<'d>(pub &'d Deployment);

impl<'d> OperatorDeployment<'d> {
    fn container(self) -> Option<&'d Container> {
        self.0.spec.template.spec.containers.first()
    }

    /// The values of a repeatable option, such as `allow-host`.
    pub fn values(self, option: &str) -> Vec<&'d str> {
        let Some(container) = self.container() else { return Vec::new() };
        let flag = format!("--{option}");
        let variable = format!("BELAY_{}", option.to_uppercase().replace('-', "_"));

        let args = container.args.iter().flatten();
        let args = args.map(|arg| arg.split_once('=').unwrap_or((arg, "true")));
        let env = container.env.iter().flatten();
        let env = env.filter_map(|entry| Some((entry.name.as_str(), entry.value.as_deref()?)));

        let settings = args.chain(env).filter(|(name, _)| *name == flag || *name == variable);
        settings.flat_map(|(_, value)| value.split(',')).collect()
    }

    fn has(self, option: &str) -> bool {
        self.values(option).iter().any(|value| *value != "false")
    }

    /// The command that turns a value of the chart on.
    fn enable(self, value: &str) -> String {
        let release =
            self.0.labels().get("app.kubernetes.io/instance").map_or("belay", String::as_str);
        let namespace = self.0.namespace().unwrap_or_default();
        format!(
            "helm upgrade {release} {CHART} -n {namespace} --reset-then-reuse-values \
             --set {value}=true"
        )
    }
}

/// Returns the namespace and name of the operator's Lease, which are also those of its Deployment.
fn instance(status: &TargetStatus) -> (&str, &str) {
    status.instance.as_deref().and_then(|instance| instance.split_once('/')).unwrap_or_default()
}

/// The operator that follows a target, if the user may read its Deployment.
pub fn operator_of(snapshot: &Snapshot) -> Option<OperatorDeployment<'_>> {
    let (namespace, name) = instance(snapshot.status()?);
    let is_own = |operator: &&Deployment| {
        operator.namespace().as_deref() == Some(namespace) && operator.name_any() == name
    };
    snapshot.operator.items().iter().find(is_own).map(OperatorDeployment)
}

/// The problems of one target.
pub fn problems(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Vec<Problem> {
    let (Some(object), Some(status)) = (snapshot.workload(), snapshot.status()) else {
        return Vec::new();
    };
    let operator = operator_of(snapshot);

    let problems = [
        misplaced(object, prefix),
        migrations_disabled(object, operator, prefix),
        pull_secrets(object, status, operator),
    ];
    problems.into_iter().flatten().collect()
}

fn migrations_disabled(
    object: &DynamicObject,
    operator: Option<OperatorDeployment<'_>>,
    prefix: &AnnotationPrefix,
) -> Option<Problem> {
    let operator = operator?;
    let key = prefix.key(AnnotationKey::Before);
    if !object.annotations().contains_key(&key) || operator.has("migrations") {
        return None;
    }

    let message = format!(
        "it has {key}, but the chart's migrations.enabled is false, so no update can start"
    );
    Some(Problem { message, fixes: vec![operator.enable("migrations.enabled")], is_guess: false })
}

/// Whether a message about the source or the registry contains `text`. Other messages are not
/// searched: they quote admission policies and containers, whose text must not choose a command.
fn registry_message_contains(status: &TargetStatus, text: &str) -> bool {
    let candidates = status
        .candidates
        .iter()
        .filter(|candidate| candidate.known_gate().and_then(Gate::step) == Some(UpdateStep::Image));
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

/// Finds out why the operator cannot, or probably cannot, log in to the workload's registry.
fn pull_secrets(
    object: &DynamicObject,
    status: &TargetStatus,
    operator: Option<OperatorDeployment<'_>>,
) -> Option<Problem> {
    let is_denied = registry_message_contains(status, "without a pull secret");
    let workload = workload(object);
    let secrets = workload.spec.pod().and_then(|pod| pod.image_pull_secrets.as_ref());
    let secrets: Vec<_> =
        secrets.into_iter().flatten().map(|secret| secret.name.as_str()).collect();

    // The chart names its roles after the operator's Lease.
    let (operator_namespace, operator_name) = instance(status);
    let account =
        operator.and_then(|operator| operator.0.spec.template.spec.service_account_name.as_deref());
    let role = format!("{operator_namespace}:{operator_name}:pull-secrets");
    let binding = format!(
        "kubectl create rolebinding belay-pull-secrets -n {} --clusterrole={role} \
         --serviceaccount={operator_namespace}:{}",
        object.namespace()?,
        account.unwrap_or(operator_name)
    );

    let (message, fixes) = match operator {
        _ if registry_message_contains(status, "RoleBinding") => {
            (format!("its namespace lacks a RoleBinding to the ClusterRole {role}"), vec![binding])
        }
        Some(operator) if !operator.has("read-pull-secrets") => {
            let has_login =
                operator.has("registry-credentials-file") || operator.has("registry-identity");
            let skips_check = object
                .annotations()
                .iter()
                .any(|(key, value)| key.ends_with("/image-check") && value == "skip");
            if !is_denied && (secrets.is_empty() || has_login || skips_check) {
                return None;
            }

            let what =
                if is_denied { "its registry is private" } else { "its pods have a pull secret" };
            let mut fixes = vec![operator.enable("registry.readPullSecrets")];
            if !operator.values("scope").contains(&"namespace") {
                fixes.push(binding);
            }
            let message = format!(
                "{what}, but the operator reads no pull secrets: the chart's \
                 registry.readPullSecrets is false"
            );
            return Some(Problem { message, fixes, is_guess: !is_denied });
        }
        Some(_) if is_denied && !secrets.is_empty() => {
            let secrets = secrets.join(", ");
            let message = format!(
                "its registry is private, and the pods' pull secret {secrets} is missing or has \
                 no login for that host"
            );
            (message, Vec::new())
        }
        _ if is_denied => {
            let message = format!(
                "its registry is private: the operator needs a pull secret of the pods for that \
                 host, the chart's registry.readPullSecrets, and in this namespace a RoleBinding \
                 to the ClusterRole {role}"
            );
            (message, Vec::new())
        }
        _ => return None,
    };
    Some(Problem { message, fixes, is_guess: false })
}

/// Reports Belay's annotations that are only on the pod template, where the operator does not look.
pub fn misplaced(object: &DynamicObject, prefix: &AnnotationPrefix) -> Option<Problem> {
    let kind = workload(object).kind;
    let annotations = pod_annotations(object)?;

    let mut keys = Vec::new();
    let mut assignments = Vec::new();
    for key in AnnotationKey::of_workloads().map(|key| prefix.key(key)) {
        if !object.annotations().contains_key(&key)
            && let Some(value) = annotations[&key].as_str()
        {
            assignments.push(quote(&format!("{key}={value}")).into_owned());
            keys.push(key);
        }
    }

    let subject = match keys.as_slice() {
        [] => return None,
        [key] => format!("{key} is"),
        _ => format!("{} are", keys.join(", ")),
    };
    let message = format!(
        "{subject} in the wrong place: only on the pod template, not on the {}; correct the chart, \
         or run Helm with --post-renderer belay, which copies such annotations",
        kind.as_str()
    );
    let fix = format!(
        "kubectl annotate {} {} -n {} {}",
        kind.singular(),
        object.name_any(),
        object.namespace()?,
        assignments.join(" ")
    );
    Some(Problem { message, fixes: vec![fix], is_guess: false })
}

pub fn pod_metadata(object: &DynamicObject) -> Option<&serde_json::Value> {
    let (_, template) = workload(object).kind.pod_spec_path().split_last()?;
    Some(&template.iter().fold(&object.data, |value, key| &value[*key])["metadata"])
}

pub fn pod_annotations(object: &DynamicObject) -> Option<&serde_json::Value> {
    Some(&pod_metadata(object)?["annotations"])
}
