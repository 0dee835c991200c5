//! Works out whether the chart's `helmGuard` protects an image from Helm.
//!
//! Without the post-renderer, `helm upgrade` resets an image that Belay has updated. If an
//! admission policy prevents that, `doctor` must not predict a reset that cannot happen.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_plugin_core::facts::{
    live::{LiveContainer, LiveWorkload},
    snapshot::{Fact, UnknownReason},
};
use kube::{ResourceExt as _, api::DynamicObject};
use serde_json::Value;

/// What the admission policy does when Helm changes an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Guard {
    /// It rejects the change, unless that undoes an upgrade with `belay`.
    Deny,
    /// It keeps the image, and lets the rest through.
    Keep,
    /// It makes Helm print a warning.
    Warn,
    /// No policy applies.
    Off,
    /// The policy applies only after Belay's first update. Until then the image belongs to Helm.
    Pending,
    /// The admission policies cannot be read.
    Unknown,
}

impl Guard {
    /// Whether Helm cannot change the image.
    pub(crate) const fn protects(&self) -> bool {
        matches!(self, Self::Deny | Self::Keep)
    }

    /// Whether an upgrade without the post-renderer keeps the image and succeeds. Under `Deny` it
    /// stops halfway, so a team that has no post-renderer yet must still hear of it.
    pub(crate) const fn lets_plain_helm_succeed(&self) -> bool {
        matches!(self, Self::Keep)
    }

    /// The value in JSON and YAML output.
    pub(crate) const fn as_str(&self) -> &'static str {
        match self {
            Self::Deny => "deny",
            Self::Keep => "keep",
            Self::Warn => "warn",
            Self::Off => "off",
            Self::Pending => "pending",
            Self::Unknown => "unknown",
        }
    }

    /// The description for users.
    pub(crate) const fn describe(&self) -> &'static str {
        match self {
            Self::Deny => {
                "guarded: the cluster refuses a `helm upgrade` or `kubectl apply` that would \
                 change it, unless that undoes an upgrade with the post-renderer"
            }
            Self::Keep => "guarded: the cluster keeps it whenever Helm writes",
            Self::Warn => "not guarded: helmGuard only warns",
            Self::Off => "not guarded",
            Self::Pending => "guarded from Belay's first update on",
            Self::Unknown => "guard unknown: the admission policies cannot be listed",
        }
    }
}

/// The chart's ValidatingAdmissionPolicies and their bindings.
#[derive(Debug, Default)]
pub(crate) struct Guards {
    pub policies: Fact<Vec<DynamicObject>>,
    pub bindings: Fact<Vec<DynamicObject>>,
}

impl Guards {
    /// Returns the guard that applies to one container of a workload in `namespace`.
    pub(crate) fn guard_for(
        &self,
        namespace: &str,
        live: &LiveWorkload,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Guard {
        // The policy matches only workloads that have the annotation `repo`.
        if live.annotation(prefix, AnnotationKey::Repo).is_none() {
            return Guard::Off;
        }

        let (policies, bindings) = match (self.policies.as_result(), self.bindings.as_result()) {
            (Ok(policies), Ok(bindings)) => (policies, bindings),
            // A cluster that does not serve admission policies cannot have the guard.
            (Err(UnknownReason::NotServed(_)), _) => return Guard::Off,
            _ => return Guard::Unknown,
        };

        let guards = policies.iter().filter(|policy| is_guard_for(policy, &live.kind, prefix));
        let guard_names: Vec<_> = guards.map(DynamicObject::name_any).collect();
        let binding_specs: Vec<_> = bindings
            .iter()
            .map(|binding| &binding.data["spec"])
            .filter(|spec| guard_names.iter().any(|name| spec["policyName"] == **name))
            .filter(|spec| covers_namespace(spec, namespace))
            .collect();

        // In the mode `keep`, a mutating policy keeps the image and leaves the annotation `kept`.
        // Only in that mode does the validating policy check this annotation.
        let kept_key = prefix.key(AnnotationKey::Kept);
        let is_keep_mode = policies.iter().any(|policy| {
            binding_specs.iter().any(|spec| spec["policyName"] == policy.name_any())
                && policy.data["spec"]["validations"].to_string().contains(&kept_key)
        });

        // In the mode `keep`, the binding's action is only `Warn`, but the image is protected.
        if !is_keep_mode && !has_action(&binding_specs, "Deny") {
            return if has_action(&binding_specs, "Warn") { Guard::Warn } else { Guard::Off };
        }

        // `helm upgrade --force` removes the annotation `release`, but the operator still owns the
        // image. The policy accepts either as the sign of an update.
        let is_updated = live.annotations.contains_key(&prefix.key(AnnotationKey::Release))
            || container.is_owned_by(&live.operator_manager);
        if !is_updated {
            return Guard::Pending;
        }
        if is_keep_mode { Guard::Keep } else { Guard::Deny }
    }
}

/// Whether a policy is the chart's guard for workloads of this kind and annotation prefix.
fn is_guard_for(policy: &DynamicObject, kind: &str, prefix: &AnnotationPrefix) -> bool {
    // The policy is searched as text. Its CEL expressions have the annotation's key in single
    // quotes, and its JSON has the plural of the kind in double quotes.
    let repo_key = format!("'{}'", prefix.key(AnnotationKey::Repo));
    let resource = format!("\"{}s\"", kind.to_lowercase());

    policy.name_any().ends_with(".helm-guard")
        && policy.data["spec"]["matchConditions"].to_string().contains(&repo_key)
        && policy.data["spec"]["matchConstraints"].to_string().contains(&resource)
}

/// Whether a binding applies in the namespace. The chart limits it to one namespace only if its
/// `scope` is `namespace`.
fn covers_namespace(binding_spec: &Value, namespace: &str) -> bool {
    let labels = &binding_spec["matchResources"]["namespaceSelector"]["matchLabels"];
    labels.get("kubernetes.io/metadata.name").is_none_or(|only| only == namespace)
}

fn has_action(binding_specs: &[&Value], action: &str) -> bool {
    let lists = binding_specs.iter().filter_map(|spec| spec["validationActions"].as_array());
    lists.flatten().any(|listed| listed == action)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::all_namespaces("belay.dev", None, true, Guard::Deny)]
    #[case::its_namespace("belay.dev", Some("shop"), true, Guard::Deny)]
    #[case::another_namespace("belay.dev", Some("other"), true, Guard::Off)]
    #[case::another_prefix("a.belay.dev", None, true, Guard::Off)]
    #[case::not_updated_yet("belay.dev", None, false, Guard::Pending)]
    fn guard_applies_only_to_its_namespace_prefix_and_kind(
        #[case] guarded_prefix: &str,
        #[case] only: Option<&str>,
        #[case] is_updated: bool,
        #[case] expected: Guard,
    ) {
        let object = |value: Value| serde_json::from_value::<DynamicObject>(value).unwrap();
        let named = |spec| {
            Fact::Known(vec![object(
                json!({ "metadata": { "name": "a.helm-guard" }, "spec": spec }),
            )])
        };
        let labels = only.map(|name| json!({ "kubernetes.io/metadata.name": name }));
        let guards = Guards {
            policies: named(json!({
                "matchConditions": [format!("'{guarded_prefix}/repo' in a")],
                "matchConstraints": { "resourceRules": [{ "resources": ["deployments"] }] },
            })),
            bindings: named(json!({
                "policyName": "a.helm-guard", "validationActions": ["Deny"],
                "matchResources": { "namespaceSelector": { "matchLabels": labels } },
            })),
        };

        let other = if is_updated { "belay.dev/release" } else { "a" };
        let workload = object(json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": { "name": "web", "annotations": { "belay.dev/repo": "a/b", other: "r" } },
            "spec": { "template": { "spec": { "containers": [
                { "name": "app", "image": "a:1" }] } } },
        }));

        let prefix = AnnotationPrefix::default();
        let live = LiveWorkload::from_object(&workload, &prefix);
        let container = &live.containers[0];
        assert_eq!(guards.guard_for("shop", &live, container, &prefix), expected);

        let unguarded = LiveWorkload { kind: "StatefulSet".to_owned(), ..live.clone() };
        assert_eq!(guards.guard_for("shop", &unguarded, container, &prefix), Guard::Off);

        let unreadable =
            Guards { bindings: Fact::Unknown(UnknownReason::Forbidden(String::new())), ..guards };
        assert_eq!(unreadable.guard_for("shop", &live, container, &prefix), Guard::Unknown);
    }
}
