//! The replicas of a workload that an autoscaler targets.
//!
//! The rule asks for the autoscaler, not for the field's owner: one scale to 0 erases the owner, and
//! later scales bring none back.

use belay_ownership::{FieldPath, Identity};
use serde_json::Value;

use super::{FieldDecision, FieldVerdict, Settings, Unread};

/// The kinds of autoscalers: API version, kind and resource. A paused ScaledObject has no HPA.
pub const AUTOSCALERS: [(&str, &str, &str); 2] = [
    ("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers"),
    ("keda.sh/v1alpha1", "ScaledObject", "scaledobjects"),
];

/// `.spec.replicas`
pub fn path() -> FieldPath {
    FieldPath::of_fields(["spec", "replicas"])
}

/// The replicas of a live workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replicas {
    /// What the chart renders; null for nothing.
    pub chart: Value,
    /// The live number.
    pub live: i64,
    /// The field's owners.
    pub owners: Vec<Identity>,
}

impl Replicas {
    /// Whether there is anything to decide. A workload without a number gets 1.
    pub fn differ(&self) -> bool {
        if self.chart.is_null() { self.live != 1 } else { self.chart != self.live }
    }

    /// Whether Helm leaves the number alone anyway: neither this manifest nor the deployed one has it.
    /// Adding it then would do harm, since Helm deletes it at the first upgrade without `belay`.
    pub fn is_untouched(
        &self,
        settings: &Settings,
        deployed_has_none: impl FnOnce() -> bool,
    ) -> bool {
        self.chart.is_null() && !settings.force && !self.is_helms(settings) && deployed_has_none()
    }

    fn is_helms(&self, settings: &Settings) -> bool {
        self.owners.iter().any(|owner| settings.is_helm(owner))
    }
}

/// Whether an HPA or KEDA wrote the replicas of a workload, and no such autoscaler is left. The chart
/// decides again then, even if that owner is listed.
pub fn is_left_over(owners: &[Identity], autoscaler: &Result<Option<String>, Unread>) -> bool {
    let scaled = |owner: &Identity| {
        matches!(owner.manager(), "kube-controller-manager" | "keda-operator" | "keda")
    };
    *autoscaler == Ok(None) && owners.iter().any(scaled)
}

/// The autoscalers among the objects of a namespace that target a workload of `apps`, in words.
pub fn autoscaler<'o>(
    objects: impl IntoIterator<Item = &'o Value>,
    kind: &str,
    name: &str,
) -> Option<String> {
    fn group(api_version: &str) -> &str {
        api_version.split('/').next().unwrap_or_default()
    }
    let named = |object: &Value| {
        let own = (group(object["apiVersion"].as_str()?), object["kind"].as_str()?);
        let target = &object["spec"]["scaleTargetRef"];
        let told = |key: &str| target[key].as_str().filter(|text| !text.is_empty());
        let is_it = AUTOSCALERS.iter().any(|(version, kind, _)| own == (group(version), kind))
            && told("apiVersion").is_none_or(|version| group(version) == "apps")
            && told("kind").unwrap_or("Deployment") == kind
            && told("name") == Some(name);
        let own_name = object["metadata"]["name"].as_str().unwrap_or("(no name)");
        is_it.then(|| format!("{} {own_name}", own.1))
    };
    objects.into_iter().filter_map(named).reduce(|one, other| format!("{one} and {other}"))
}

/// What two searches for an autoscaler say together. One that is found settles it; there is none only
/// if both say so.
pub fn either(
    one: Result<Option<String>, Unread>,
    other: Result<Option<String>, Unread>,
) -> Result<Option<String>, Unread> {
    match (one, other) {
        (Ok(Some(found)), _) | (_, Ok(Some(found))) => Ok(Some(found)),
        (Err(Unread::Forbidden(one)), Err(Unread::Forbidden(other))) => {
            Err(Unread::Forbidden(format!("{one}; {other}")))
        }
        (_, Err(why @ Unread::Failed(_))) | (Err(why), _) | (Ok(None), Err(why)) => Err(why),
        (Ok(None), Ok(None)) => Ok(None),
    }
}

/// Decides about replicas that [differ](Replicas::differ). Nothing is to be said where the chart just
/// changes a number that Helm set.
pub fn decide(
    replicas: &Replicas,
    autoscaler: &Result<Option<String>, Unread>,
    settings: &Settings,
) -> Option<FieldVerdict> {
    let live = replicas.live;
    let (decision, reason) = match autoscaler {
        // A field that Helm owns and stops applying falls back to 1.
        Ok(Some(who)) if replicas.is_helms(settings) => (FieldDecision::Preserve, who.clone()),
        Ok(Some(who)) => (settings.keep(), who.clone()),
        Ok(None) if is_left_over(&replicas.owners, autoscaler) => (
            FieldDecision::Pass,
            format!(
                "the autoscaler that set {live} is gone; if Helm reports a conflict, add \
                 --force-conflicts once"
            ),
        ),
        Ok(None) if replicas.is_helms(settings) => return None,
        Ok(None) => (FieldDecision::Pass, format!("{live} live, but no autoscaler targets it")),
        Err(Unread::Forbidden(why)) => (
            FieldDecision::Pass,
            format!("warning: {live} live, and its autoscalers could not be listed: {why}"),
        ),
        Err(Unread::Failed(why)) => {
            (FieldDecision::Fail, format!("its autoscalers could not be listed: {why}"))
        }
    };
    let chart = replicas.chart.clone();
    Some(FieldVerdict { decision, path: path(), container: None, chart, live: live.into(), reason })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::kedas_defaults("keda.sh/v1alpha1", json!({ "name": "web" }), true)]
    #[case::another_name("keda.sh/v1alpha1", json!({ "name": "api" }), false)]
    #[case::another_kind("keda.sh/v1alpha1", json!({ "name": "web", "kind": "StatefulSet" }), false)]
    #[case::another_group("keda.sh/v1alpha1", json!({ "name": "web", "apiVersion": "a.example/v1" }), false)]
    #[case::no_target("keda.sh/v1alpha1", json!("web"), false)]
    #[case::no_autoscaler("a.example/v1", json!({ "name": "web" }), false)]
    fn the_target_must_be_this_workload(
        #[case] version: &str,
        #[case] target: Value,
        #[case] expected: bool,
    ) {
        let spec = json!({ "scaleTargetRef": target });
        let object = json!({ "apiVersion": version, "kind": "ScaledObject", "spec": spec });
        assert_eq!(autoscaler([&object], "Deployment", "web").is_some(), expected);
    }
}
