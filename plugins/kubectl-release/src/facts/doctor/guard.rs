//! Works out whether the chart's `helmGuard` protects an image from Helm.
//!
//! Without the post-renderer, `helm upgrade` resets an image that Belay has updated. If an
//! admission policy prevents that, `doctor` must not warn of a reset that cannot happen.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use kube::{ResourceExt as _, api::DynamicObject};
use serde_json::Value;

use super::{Finding, Level};
use crate::{
    facts::live::{Live, LiveContainer},
    read::{Fact, Why},
};

/// What the admission policy does when Helm changes an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Guard {
    /// It rejects the change.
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
    pub const fn protects(&self) -> bool {
        matches!(self, Self::Deny | Self::Keep)
    }

    /// The value in JSON and YAML output.
    pub const fn as_str(&self) -> &'static str {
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
    pub const fn describe(&self) -> &'static str {
        match self {
            Self::Deny => "guarded: the cluster refuses a `helm upgrade` that would change it",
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
pub struct Guards {
    pub policies: Fact<Vec<DynamicObject>>,
    pub bindings: Fact<Vec<DynamicObject>>,
}

impl Guards {
    /// Returns the guard that applies to one container of a workload in `namespace`.
    pub fn of(
        &self,
        namespace: &str,
        live: &Live,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Guard {
        if live.annotation(prefix, AnnotationKey::Repo).is_none() {
            return Guard::Off;
        }

        let (policies, bindings) = match (self.policies.get(), self.bindings.get()) {
            (Ok(policies), Ok(bindings)) => (policies, bindings),
            (Err(Why::NotServed(_)), _) => return Guard::Off,
            _ => return Guard::Unknown,
        };

        let repo_key = format!("'{}'", prefix.key(AnnotationKey::Repo));
        let resource = format!("\"{}s\"", live.kind.to_lowercase());
        let is_guard = |policy: &&DynamicObject| {
            policy.name_any().ends_with(".helm-guard")
                && policy.data["spec"]["matchConditions"].to_string().contains(&repo_key)
                && policy.data["spec"]["matchConstraints"].to_string().contains(&resource)
        };
        let names: Vec<_> = policies.iter().filter(is_guard).map(DynamicObject::name_any).collect();

        let applies = |spec: &&Value| {
            let labels = &spec["matchResources"]["namespaceSelector"]["matchLabels"];
            names.iter().any(|name| spec["policyName"] == **name)
                && labels.get("kubernetes.io/metadata.name").is_none_or(|only| only == namespace)
        };
        let specs = bindings.iter().map(|binding| &binding.data["spec"]).filter(applies);

        let kept_key = prefix.key(AnnotationKey::Kept);
        let keeps = policies.iter().any(|policy| {
            specs.clone().any(|spec| spec["policyName"] == policy.name_any())
                && policy.data["spec"]["validations"].to_string().contains(&kept_key)
        });

        let actions: Vec<_> =
            specs.filter_map(|spec| spec["validationActions"].as_array()).flatten().collect();
        let has = |action: &str| actions.iter().any(|listed| *listed == action);

        let is_updated = live.annotations.contains_key(&prefix.key(AnnotationKey::Release))
            || container.is_owned_by(&live.operator);
        match (keeps || has("Deny"), has("Warn")) {
            (true, _) if is_updated && keeps => Guard::Keep,
            (true, _) if is_updated => Guard::Deny,
            (true, _) => Guard::Pending,
            (false, true) => Guard::Warn,
            (false, false) => Guard::Off,
        }
    }

    /// Adds the guard to a Helm release's findings about the followed images of `workload`.
    pub fn amend(
        &self,
        findings: &mut [Finding],
        workload: &DynamicObject,
        prefix: &AnnotationPrefix,
    ) {
        let live = Live::of(workload, prefix);
        if live.annotation(prefix, AnnotationKey::Repo).is_none() {
            return;
        }

        for container in live.followed(&[], prefix) {
            let path = live.layout().image_path(&container.name).to_string();
            let is_this_image = |field: &Value| {
                field["kind"] == live.kind && field["name"] == live.name && field["path"] == path
            };
            for finding in
                findings.iter_mut().filter(|finding| finding.field.iter().any(is_this_image))
            {
                let guard =
                    self.of(&workload.namespace().unwrap_or_default(), &live, container, prefix);
                if guard.protects() {
                    finding.message = format!("{} {} {path}", live.kind, live.name);
                    finding.level = Level::Ok;
                    finding.fix = None;
                }
                finding.message = format!("{}; {}", finding.message, guard.describe());
                finding.guard = Some(guard);
            }
        }
    }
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
            "spec": { "template": { "spec": { "containers": [{ "name": "app", "image": "a:1" }] } } },
        }));

        let prefix = AnnotationPrefix::default();
        let live = Live::of(&workload, &prefix);
        let of = |guards: &Guards| guards.of("shop", &live, &live.containers[0], &prefix);
        assert_eq!(of(&guards), expected);

        let unguarded = Live { kind: "StatefulSet".to_owned(), ..live.clone() };
        assert_eq!(guards.of("shop", &unguarded, &live.containers[0], &prefix), Guard::Off);

        let bindings = Fact::Unknown(Why::Forbidden(String::new()));
        assert_eq!(of(&Guards { bindings, ..guards }), Guard::Unknown);
    }
}
