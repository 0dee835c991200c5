//! The rule for the replicas of a workload that an autoscaler targets.
//!
//! The rule looks for the autoscaler itself, not the field's owner: scaling to 0 erases the owner,
//! and later scaling does not restore it. The live count wins, unless the chart stops the workload
//! or starts one that it had stopped. An HPA does neither.

use belay_ownership::{FieldPath, Identity};
use serde_json::Value;

use super::{
    FetchError, FieldDecision, FieldVerdict, Settings,
    history::{CurrentField, Previous, UnknownPrevious},
    memo::Memo,
};

/// The API version, kind and resource of each autoscaler. ScaledObjects are listed because a paused
/// one has no HPA.
pub const AUTOSCALERS: [(&str, &str, &str); 2] = [
    ("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers"),
    ("keda.sh/v1alpha1", "ScaledObject", "scaledobjects"),
];

pub fn path() -> FieldPath {
    FieldPath::of_fields(["spec", "replicas"])
}

/// The autoscalers that target a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Autoscaler {
    /// For example `HorizontalPodAutoscaler web`.
    pub names: String,
    /// KEDA also scales up from 0, so a chart may render 0 for a running workload.
    pub is_keda: bool,
}

pub type Search = Result<Option<Autoscaler>, FetchError>;

/// A workload's rendered and live replica counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replicas {
    /// Null if the chart does not render the field.
    pub chart: Value,
    pub live: i64,
    pub owners: Vec<Identity>,
}

impl Replicas {
    /// Whether the counts differ. A missing count defaults to 1.
    pub fn differ(&self) -> bool {
        if self.chart.is_null() { self.live != 1 } else { self.chart != self.live }
    }

    /// Whether Helm would leave the count alone, because neither this manifest nor the deployed one
    /// sets it. Adding it would then do harm: the first upgrade without `belay` would delete it.
    pub fn is_untouched(
        &self,
        settings: &Settings,
        deployed_has_none: impl FnOnce() -> bool,
    ) -> bool {
        self.chart.is_null() && !settings.force && !self.is_helms(settings) && deployed_has_none()
    }

    /// Whether the decision depends on what the chart rendered last time.
    fn may_start_or_stop(&self) -> bool {
        self.chart == 0 || self.live == 0
    }

    /// Whether the chart changed its count to 0, or from 0 for a workload that is still stopped.
    fn starts_or_stops(
        &self,
        autoscaler: &Autoscaler,
        previous: Result<Previous<'_>, UnknownPrevious>,
        settings: &Settings,
    ) -> Result<bool, UnknownPrevious> {
        let (path, live) = (&path(), &self.live.into());
        let field = CurrentField { path, chart: &self.chart, live, owners: &self.owners };
        let stops = self.chart == 0;
        match previous?.rendered(field, settings) {
            Ok(memo) => Ok(memo.is(&0.into()) != stops),
            // With a plain HPA, the workload would not be running if the chart had already rendered
            // 0.
            Err(UnknownPrevious::Unmarked(_)) if stops && !autoscaler.is_keda => Ok(true),
            Err(why) => Err(why),
        }
    }

    fn is_helms(&self, settings: &Settings) -> bool {
        self.owners.iter().any(|owner| settings.is_helm(owner))
    }
}

/// Whether an HPA or KEDA set the replicas and no autoscaler remains. The chart's count then
/// applies again, even if `--keep-owner` selects that owner.
pub fn is_left_over(owners: &[Identity], autoscaler: &Search) -> bool {
    let scaled = |owner: &Identity| {
        matches!(owner.manager(), "kube-controller-manager" | "keda-operator" | "keda")
    };
    *autoscaler == Ok(None) && owners.iter().any(scaled)
}

/// Finds the autoscalers that target an `apps` workload, among the objects of one namespace.
pub fn autoscaler<'o>(
    objects: impl IntoIterator<Item = &'o Value>,
    kind: &str,
    name: &str,
) -> Option<Autoscaler> {
    fn group(api_version: &str) -> &str {
        api_version.split('/').next().unwrap_or_default()
    }
    let named = |object: &Value| {
        let own = (group(object["apiVersion"].as_str()?), object["kind"].as_str()?);
        let target = &object["spec"]["scaleTargetRef"];
        let value = |key: &str| target[key].as_str().filter(|text| !text.is_empty());
        let is_it = AUTOSCALERS.iter().any(|(version, kind, _)| own == (group(version), kind))
            && value("apiVersion").is_none_or(|version| group(version) == "apps")
            && value("kind").unwrap_or("Deployment") == kind
            && value("name") == Some(name);
        let own_name = object["metadata"]["name"].as_str().unwrap_or("(no name)");
        let is_keda = [object, &object["metadata"]["ownerReferences"][0]]
            .iter()
            .any(|it| it["kind"] == "ScaledObject");
        is_it.then(|| Autoscaler { names: format!("{} {own_name}", own.1), is_keda })
    };
    objects.into_iter().filter_map(named).reduce(|one, other| Autoscaler {
        names: format!("{} and {}", one.names, other.names),
        is_keda: one.is_keda || other.is_keda,
    })
}

/// Combines two searches. An autoscaler found by either counts. The result is "none" only if both
/// succeeded.
pub fn either(one: Search, other: Search) -> Search {
    match (one, other) {
        (Ok(Some(found)), _) | (_, Ok(Some(found))) => Ok(Some(found)),
        (Err(FetchError::Forbidden(one)), Err(FetchError::Forbidden(other))) => {
            Err(FetchError::Forbidden(format!("{one}; {other}")))
        }
        (_, Err(why @ FetchError::Failed(_))) | (Err(why), _) | (Ok(None), Err(why)) => Err(why),
        (Ok(None), Ok(None)) => Ok(None),
    }
}

/// Decides replicas that [differ](Replicas::differ). Returns `None` if the chart merely changes a
/// count that Helm set.
pub fn decide<'h>(
    (kind, name): (&str, &str),
    replicas: &Replicas,
    autoscaler: &Search,
    previous: impl FnOnce() -> Result<Previous<'h>, UnknownPrevious>,
    settings: &Settings,
) -> Option<FieldVerdict> {
    let live = replicas.live;
    let chart_decides = match autoscaler {
        Ok(Some(found)) if replicas.may_start_or_stop() => {
            replicas.starts_or_stops(found, previous(), settings)
        }
        _ => Ok(false),
    };
    let (decision, reason) = match autoscaler {
        Ok(Some(found)) if chart_decides == Ok(true) => {
            let verb = if live == 0 { "starts" } else { "stops" };
            (FieldDecision::Pass, format!("the chart {verb} it, despite {}", found.names))
        }
        // If Helm owns the field, stripping it would reset the count to 1.
        Ok(Some(found)) if replicas.is_helms(settings) => {
            (FieldDecision::Preserve, found.names.clone())
        }
        Ok(Some(found)) => (settings.keep(), found.names.clone()),
        Ok(None) if is_left_over(&replicas.owners, autoscaler) => (
            FieldDecision::Pass,
            format!(
                "the autoscaler that set {live} is gone; if Helm reports a conflict, add \
                 --force-conflicts once"
            ),
        ),
        Ok(None) if replicas.is_helms(settings) => return None,
        Ok(None) => (FieldDecision::Pass, format!("{live} live, but no autoscaler targets it")),
        Err(FetchError::Forbidden(why)) => (
            FieldDecision::Pass,
            format!("warning: {live} live, and its autoscalers could not be listed: {why}"),
        ),
        Err(FetchError::Failed(why)) => {
            (FieldDecision::Fail, format!("its autoscalers could not be listed: {why}"))
        }
    };
    Some(FieldVerdict {
        memo: decision.keeps().then(|| Memo::new(kind, name, &path(), &replicas.chart)),
        unknown_previous: chart_decides.err(),
        ..FieldVerdict::new(decision, path(), (replicas.chart.clone(), live.into()), reason)
    })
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
