//! Finds a setup that cannot work: a workload that needs what the operator was not given, or has its
//! annotations in the wrong place.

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
    /// To be done in this order.
    pub fixes: Vec<String>,
    /// Whether nothing shows yet that it does harm.
    pub is_guess: bool,
}

/// The operator's Deployment, whose arguments show the chart's values.
#[derive(Clone, Copy)]
pub struct Installed<'d>(pub &'d Deployment);

impl<'d> Installed<'d> {
    fn container(self) -> Option<&'d Container> {
        self.0.spec.template.spec.containers.first()
    }

    /// The values of a repeatable option, such as `allow-host`.
    pub fn values(self, option: &str) -> Vec<&'d str> {
        let (flag, variable) =
            (format!("--{option}"), format!("BELAY_{}", option.to_uppercase().replace('-', "_")));
        let args = self.container().into_iter().flat_map(|one| one.args.iter().flatten());
        let args = args.map(|arg| arg.split_once('=').unwrap_or((arg, "true")));
        let env = self.container().into_iter().flat_map(|one| one.env.iter().flatten());
        let env = env.filter_map(|one| Some((&*one.name, one.value.as_deref()?)));
        let own = args.chain(env).filter(|(name, _)| *name == flag || *name == variable);
        own.flat_map(|(_, value)| value.split(',')).collect()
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
            "helm upgrade {release} {CHART} -n {namespace} --reset-then-reuse-values --set {value}=true"
        )
    }
}

/// The namespace and the name of the Lease of a target's operator. Its Deployment has the same.
fn instance(status: &TargetStatus) -> (&str, &str) {
    status.instance.as_deref().and_then(|instance| instance.split_once('/')).unwrap_or_default()
}

/// The operator that follows a target, if the user may read its Deployment.
pub fn operator_of(snapshot: &Snapshot) -> Option<Installed<'_>> {
    let (home, name) = instance(snapshot.status()?);
    let is_own = |operator: &&Deployment| {
        operator.namespace().as_deref() == Some(home) && operator.name_any() == name
    };
    snapshot.operator.items().iter().find(is_own).map(Installed)
}

/// The problems of one target.
pub fn problems(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Vec<Problem> {
    let (Some(object), Some(status)) = (snapshot.workload(), snapshot.status()) else {
        return Vec::new();
    };
    let operator = operator_of(snapshot);
    let key = prefix.key(AnnotationKey::Before);
    let migrations =
        operator.filter(|it| object.annotations().contains_key(&key) && !it.has("migrations"));
    let migrations = migrations.map(|operator| Problem {
        message: format!(
            "it has {key}, but the chart's migrations.enabled is false, so no update can start"
        ),
        fixes: vec![operator.enable("migrations.enabled")],
        is_guess: false,
    });
    let pull_secrets = pull_secrets(object, status, operator, instance(status));
    [misplaced(object, prefix), migrations, pull_secrets].into_iter().flatten().collect()
}

/// `home` and `name` are those of the operator's Lease, after which the chart names its roles.
fn pull_secrets(
    object: &DynamicObject,
    status: &TargetStatus,
    operator: Option<Installed<'_>>,
    (home, name): (&str, &str),
) -> Option<Problem> {
    // Other messages quote admission policies and containers, whose text must not choose a command.
    let says = |words| {
        let candidates = status.candidates.iter().filter(|candidate| {
            candidate.known_gate().and_then(Gate::step) == Some(UpdateStep::Image)
        });
        let conditions = status.conditions.iter().filter(|condition| {
            let stall = condition.reason.parse::<StalledReason>().ok();
            stall.map(StalledReason::step) == Some(UpdateStep::Policy)
                || condition.reason == Note::SourceUnread.as_str()
        });
        let mut messages = candidates
            .filter_map(|candidate| candidate.message.as_ref())
            .chain(conditions.map(|condition| &condition.message));
        messages.any(|message| message.contains(words))
    };
    let is_denied = says("without a pull secret");
    let workload = workload(object);
    let secrets = workload.spec.pod().and_then(|pod| pod.image_pull_secrets.as_ref());
    let secrets: Vec<_> = secrets.into_iter().flatten().map(|one| &*one.name).collect();
    let account =
        operator.and_then(|operator| operator.0.spec.template.spec.service_account_name.as_deref());
    let role = format!("{home}:{name}:pull-secrets");
    let binding = format!(
        "kubectl create rolebinding belay-pull-secrets -n {} --clusterrole={role} --serviceaccount={home}:{}",
        object.namespace()?,
        account.unwrap_or(name)
    );
    let (message, fixes) = match operator {
        _ if says("RoleBinding") => {
            (format!("its namespace lacks a RoleBinding to the ClusterRole {role}"), vec![binding])
        }
        Some(operator) if !operator.has("read-pull-secrets") => {
            let has_own =
                operator.has("registry-credentials-file") || operator.has("registry-identity");
            let skips = object
                .annotations()
                .iter()
                .any(|(key, value)| key.ends_with("/image-check") && value == "skip");
            if !is_denied && (secrets.is_empty() || has_own || skips) {
                return None;
            }
            let what =
                if is_denied { "its registry is private" } else { "its pods have a pull secret" };
            let binding = (!operator.values("scope").contains(&"namespace")).then_some(binding);
            let fixes = [operator.enable("registry.readPullSecrets")].into_iter().chain(binding);
            let message = format!(
                "{what}, but the operator reads no pull secrets: the chart's registry.readPullSecrets is false"
            );
            return Some(Problem { message, fixes: fixes.collect(), is_guess: !is_denied });
        }
        Some(_) if is_denied && !secrets.is_empty() => {
            let secrets = secrets.join(", ");
            let message = format!(
                "its registry is private, and the pods' pull secret {secrets} is missing or has no login \
                 for that host"
            );
            (message, Vec::new())
        }
        _ if is_denied => {
            let message = format!(
                "its registry is private: the operator needs a pull secret of the pods for that host, the \
                 chart's registry.readPullSecrets, and in this namespace a RoleBinding to the ClusterRole {role}"
            );
            (message, Vec::new())
        }
        _ => return None,
    };
    Some(Problem { message, fixes, is_guess: false })
}

/// Belay's annotations that stand only on a workload's pod template, where the operator does not look.
pub fn misplaced(object: &DynamicObject, prefix: &AnnotationPrefix) -> Option<Problem> {
    let kind = workload(object).kind;
    let annotations = pod_annotations(object)?;
    let keys = AnnotationKey::of_workloads().map(|key| prefix.key(key));
    let keys = keys.filter(|key| !object.annotations().contains_key(key));
    let found = keys.filter_map(|key| {
        Some((quote(&format!("{key}={}", annotations[&key].as_str()?)).into_owned(), key))
    });
    let (pairs, keys): (Vec<_>, Vec<_>) = found.unzip();
    let (namespace, name) = (object.namespace().filter(|_| !keys.is_empty())?, object.name_any());
    Some(Problem {
        message: format!(
            "{} in the wrong place: only on the pod template, not on the {}; correct the chart, or run \
             Helm with --post-renderer belay, which copies such annotations",
            if let [key] = &keys[..] {
                format!("{key} is")
            } else {
                format!("{} are", keys.join(", "))
            },
            kind.as_str()
        ),
        fixes: vec![format!(
            "kubectl annotate {} {name} -n {namespace} {}",
            kind.singular(),
            pairs.join(" ")
        )],
        is_guess: false,
    })
}

pub fn pod_metadata(object: &DynamicObject) -> Option<&serde_json::Value> {
    let (_, template) = workload(object).kind.pod_spec_path().split_last()?;
    Some(&template.iter().fold(&object.data, |at, key| &at[*key])["metadata"])
}

pub fn pod_annotations(object: &DynamicObject) -> Option<&serde_json::Value> {
    Some(&pod_metadata(object)?["annotations"])
}
