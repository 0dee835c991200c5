//! The rule for the replicas of a workload that an autoscaler targets.
//!
//! Without it, each upgrade would reset a workload that runs 20 pods to the chart's 2. The live
//! count wins, unless the chart says 0 or starts a workload that it had stopped, which an HPA never
//! does. An autoscaler that the upgrade deletes does not count.
//!
//! The rule looks for the autoscaler itself, not for the field's owner, because scaling to 0 erases
//! the owner and later scaling does not restore it.

use belay_ownership::{FieldPath, Identity};
use serde_json::{Value, json};

use super::{FetchError, FieldDecision, FieldVerdict};
use crate::{
    helm::{
        chart_value::ChartValue,
        history::{CurrentField, History, PreviousObject, UnknownPrevious},
    },
    object::{ObjectName, survives_removal},
    problem::FieldHarm,
    settings::{ApplyMode, Settings, owners::is_controller},
};

/// A kind of object, by the names that the API server knows it by.
#[derive(Debug, Clone, Copy)]
pub struct ApiKind<'a> {
    pub api_version: &'a str,
    pub kind: &'a str,
    pub plural: &'a str,
}

/// The kinds of autoscaler. ScaledObjects are listed because a paused one has no HPA.
pub const AUTOSCALERS: [ApiKind<'static>; 2] = [
    ApiKind {
        api_version: "autoscaling/v2",
        kind: "HorizontalPodAutoscaler",
        plural: "horizontalpodautoscalers",
    },
    ApiKind { api_version: "keda.sh/v1alpha1", kind: "ScaledObject", plural: "scaledobjects" },
];

/// The field managers under which HPAs and KEDA set the replicas.
const AUTOSCALER_MANAGERS: [&str; 3] = ["kube-controller-manager", "keda-operator", "keda"];

/// The path of the replica count in a workload.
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

/// The result of looking for a workload's autoscalers.
pub type AutoscalerSearch = Result<Option<Autoscaler>, FetchError>;

/// A workload in the deployed revision, and then in a failed one after it.
pub type WorkloadRevisions<'a> = Result<&'a [PreviousObject<'a>], &'a UnknownPrevious>;

/// A workload's rendered and live replica counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replicas {
    /// Null if the chart does not render the field.
    pub chart: Value,
    pub live: i64,
    pub owners: Vec<Identity>,
    /// In a pipe, the count that the file had in kubectl's last apply, if that is known. Null if it
    /// had none.
    pub in_last_file: Option<Value>,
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
        self.is_unset(settings) && !self.is_owned_by_helm(settings) && deployed_has_none()
    }

    /// Whether to strip a count that equals the chart's, because an autoscaler has returned to it.
    /// In a revision, that count would conflict with a rollback once the autoscaler has moved on.
    pub fn is_equal_by_chance(&self, settings: &Settings) -> bool {
        self.chart == self.live
            && !self.may_start_or_stop()
            && is_set_by_autoscaler(&self.owners)
            && settings.how_to_keep() == FieldDecision::Strip
    }

    /// Whether a server-side rollback to the `stored` count would conflict after this upgrade. It
    /// does not if the upgrade itself changes the count, because Helm then owns it.
    pub fn conflicts_with(&self, stored: i64, is_kept: bool, settings: &Settings) -> bool {
        stored != self.live
            && (is_kept || !self.differ())
            && self.owners.iter().any(|owner| !settings.is_helm(owner))
    }

    /// Whether the count stays as it is if its autoscaler no longer owns it. If Helm shares the
    /// count, stripping it would reset it to 1. Another controller's count is kept only because of
    /// its owner.
    pub fn may_lose_owners(&self, settings: &Settings) -> bool {
        let is_autoscaler = |owner: &Identity| AUTOSCALER_MANAGERS.contains(&owner.manager());
        let may_share = settings.how_to_keep() != FieldDecision::Strip;
        self.is_owned_only_by(|owner| {
            is_autoscaler(owner) || (may_share && settings.is_helm(owner))
        })
    }

    /// Whether the chart renders no count, and Helm does not replace the whole workload.
    fn is_unset(&self, settings: &Settings) -> bool {
        self.chart.is_null() && !settings.force_replace
    }

    /// Whether the decision depends on what the chart rendered last time.
    fn may_start_or_stop(&self) -> bool {
        self.chart == 0 || self.live == 0
    }

    /// Whether the chart's count wins over the live one, because the chart stops or starts the
    /// workload. It stops the workload if it says 0, unless KEDA has started the workload since the
    /// chart first said so. It starts a stopped workload if its count has changed from 0.
    ///
    /// A failed revision after the deployed one counts too, since Helm may have applied it.
    fn starts_or_stops(
        &self,
        autoscaler: &Autoscaler,
        previous: WorkloadRevisions<'_>,
        settings: &Settings,
    ) -> Result<bool, UnknownPrevious> {
        if !self.may_start_or_stop() {
            return Ok(false);
        }

        let field = CurrentField { path: &path(), chart: &self.chart, owners: &self.owners };
        let says_zero = self.chart == 0;
        let is_by_hand = self.is_owned_only_by(|owner| !is_controller(owner.manager()));
        // Only KEDA starts a workload from 0 by itself. Without KEDA, or if a person has started
        // it, the chart's 0 stops it again, whatever the chart said last time.
        if says_zero && (!autoscaler.is_keda || is_by_hand) {
            return Ok(true);
        }

        if let Some(earlier) = &self.in_last_file {
            let said_zero = *earlier == 0;
            return Ok(said_zero != says_zero);
        }

        // If Helm alone owns the live count and the deployed revision does not have it, it comes
        // from a revision whose record was not read.
        let deployed = deployed_revision(previous);
        if self.is_owned_only_by(|owner| settings.is_helm(owner))
            && deployed.is_none_or(|deployed| *deployed.stored(field.path) != self.live)
        {
            return Ok(true);
        }

        let revisions = previous.map_err(UnknownPrevious::clone)?;
        let mut unknown = deployed.and_then(|deployed| deployed.check_applied(field.path).err());
        for revision in revisions {
            match revision.rendered(field, settings) {
                Ok(chart_value) => {
                    let said_zero = chart_value.matches(&Value::from(0));
                    if said_zero != says_zero {
                        return Ok(true);
                    }
                }
                Err(why) => unknown = unknown.or(Some(why)),
            }
        }
        match unknown {
            Some(why) => Err(why),
            None => Ok(false),
        }
    }

    fn verdict(&self, decision: FieldDecision, reason: String) -> FieldVerdict {
        FieldVerdict::new(decision, path(), self.chart.clone(), self.live.into(), reason)
    }

    fn keep(&self, workload: ObjectName<'_>, reason: String, settings: &Settings) -> FieldVerdict {
        // Stripping a field that Helm owns resets the count to 1, unless the autoscaler shares it.
        let decision = if self.is_owned_by_helm(settings) && !is_set_by_autoscaler(&self.owners) {
            FieldDecision::Preserve
        } else {
            settings.how_to_keep()
        };
        let chart_value = ChartValue::new(workload.kind, workload.name, &path(), &self.chart);
        FieldVerdict { chart_value: Some(chart_value), ..self.verdict(decision, reason) }
    }

    fn pass(&self, reason: String) -> FieldVerdict {
        self.verdict(FieldDecision::Pass, reason)
    }

    fn is_owned_only_by(&self, test: impl Fn(&Identity) -> bool) -> bool {
        !self.owners.is_empty() && self.owners.iter().all(test)
    }

    fn is_owned_by_helm(&self, settings: &Settings) -> bool {
        self.owners.iter().any(|owner| settings.is_helm(owner))
    }
}

/// Whether an HPA or KEDA set the replicas and no autoscaler remains. The chart's count then
/// applies again, even if `--keep-owner` selects that owner.
pub fn is_left_over(owners: &[Identity], autoscaler: &AutoscalerSearch) -> bool {
    *autoscaler == Ok(None) && is_set_by_autoscaler(owners)
}

fn is_set_by_autoscaler(owners: &[Identity]) -> bool {
    owners.iter().any(|owner| AUTOSCALER_MANAGERS.contains(&owner.manager()))
}

/// Finds the autoscalers that target an `apps` workload, among the objects of one namespace.
pub fn find_autoscaler<'o>(
    objects: impl IntoIterator<Item = &'o Value>,
    kind: &str,
    name: &str,
) -> Option<Autoscaler> {
    let autoscalers = objects.into_iter().filter_map(|object| as_autoscaler(object, kind, name));
    autoscalers.reduce(|left, right| Autoscaler {
        names: format!("{} and {}", left.names, right.names),
        is_keda: left.is_keda || right.is_keda,
    })
}

/// Describes an object, if it is an autoscaler that targets the workload of this kind and name.
fn as_autoscaler(object: &Value, kind: &str, name: &str) -> Option<Autoscaler> {
    let own_group = group_of(object["apiVersion"].as_str()?);
    let own_kind = object["kind"].as_str()?;
    let is_autoscaler = AUTOSCALERS
        .iter()
        .any(|known| own_group == group_of(known.api_version) && own_kind == known.kind);

    let reference = &object["spec"]["scaleTargetRef"];
    let target = |key: &str| reference[key].as_str().filter(|text| !text.is_empty());
    // A ScaledObject may omit the API version and the kind, and then means a Deployment.
    let targets_workload = target("apiVersion").is_none_or(|version| group_of(version) == "apps")
        && target("kind").unwrap_or("Deployment") == kind
        && target("name") == Some(name);
    if !is_autoscaler || !targets_workload {
        return None;
    }

    let own_name = object["metadata"]["name"].as_str().unwrap_or("(no name)");
    let owner = &object["metadata"]["ownerReferences"][0];
    Some(Autoscaler {
        names: format!("{own_kind} {own_name}"),
        is_keda: own_kind == "ScaledObject" || owner["kind"] == "ScaledObject",
    })
}

fn group_of(api_version: &str) -> &str {
    api_version.split('/').next().unwrap_or_default()
}

/// Whether the upgrade deletes a live autoscaler, or replaces it with one in `rendered`. An HPA
/// that a ScaledObject owns is judged by that ScaledObject. `history` is called only if the
/// autoscaler may belong to a Helm release.
pub fn is_removed_by_upgrade<'h>(
    live: &Value,
    rendered: &[&Value],
    history: impl FnOnce() -> Option<&'h History>,
    settings: &Settings,
) -> bool {
    let metadata = &live["metadata"];
    let owner = &metadata["ownerReferences"][0];
    let belongs_to_scaled_object = owner["kind"] == "ScaledObject";
    let scaler = if belongs_to_scaled_object { owner } else { live };
    let name = if belongs_to_scaled_object { &owner["name"] } else { &metadata["name"] };
    let is_replaced = rendered
        .iter()
        .any(|object| object["kind"] == scaler["kind"] && object["metadata"]["name"] == *name);
    if is_replaced {
        return true;
    }

    let release = metadata["annotations"]["meta.helm.sh/release-name"].as_str();
    if survives_removal(live) || (release.is_none() && !belongs_to_scaled_object) {
        return false;
    }

    let object = json!({
        "apiVersion": scaler["apiVersion"],
        "kind": scaler["kind"],
        "metadata": { "name": name, "namespace": metadata["namespace"] },
    });
    match history() {
        Some(history) => {
            history.current_objects().any(|stored| history.is_same_object(stored.object(), &object))
        }
        // Without Helm's records, only the annotation shows that the autoscaler is this release's.
        None => release.is_some() && release == settings.release.as_deref(),
    }
}

/// Combines two searches. An autoscaler found by either counts. The result is "none" only if both
/// succeeded.
pub fn combine_searches(left: AutoscalerSearch, right: AutoscalerSearch) -> AutoscalerSearch {
    match (left, right) {
        (Ok(Some(autoscaler)), _) | (_, Ok(Some(autoscaler))) => Ok(Some(autoscaler)),
        (Err(FetchError::Forbidden(left)), Err(FetchError::Forbidden(right))) => {
            Err(FetchError::Forbidden(format!("{left}; {right}")))
        }
        // A failure ends the run and a missing permission only warns, so the failure wins.
        (_, Err(why @ FetchError::Failed(_))) | (Err(why), _) | (Ok(None), Err(why)) => Err(why),
        (Ok(None), Ok(None)) => Ok(None),
    }
}

/// Decides replicas that [differ](Replicas::differ), or are
/// [equal by chance](Replicas::is_equal_by_chance). Returns `None` if the chart merely changes a
/// count that Helm set.
pub fn decide(
    workload: ObjectName<'_>,
    replicas: &Replicas,
    search: &AutoscalerSearch,
    previous: WorkloadRevisions<'_>,
    settings: &Settings,
) -> Option<FieldVerdict> {
    match search {
        Ok(Some(autoscaler)) => Some(FieldVerdict {
            has_keda: autoscaler.is_keda,
            ..decide_with_autoscaler(workload, replicas, autoscaler, previous, settings)
        }),
        Ok(None) => decide_without_autoscaler(workload, replicas, previous, settings),
        Err(error) => Some(decide_after_failed_search(replicas, error)),
    }
}

/// Keeps the autoscaler's count, unless the chart is known to start or stop the workload.
fn decide_with_autoscaler(
    workload: ObjectName<'_>,
    replicas: &Replicas,
    autoscaler: &Autoscaler,
    previous: WorkloadRevisions<'_>,
    settings: &Settings,
) -> FieldVerdict {
    let names = &autoscaler.names;
    match replicas.starts_or_stops(autoscaler, previous, settings) {
        Ok(true) => pass_despite_autoscaler(replicas, names, previous, settings),
        Ok(false) => replicas.keep(workload, names.clone(), settings),
        Err(why) => {
            let mut verdict = replicas.keep(workload, names.clone(), settings);
            verdict.chart_value = verdict.chart_value.map(ChartValue::into_unknown);
            // A count that stays at 0 has a warning of its own, unless KEDA will raise it.
            if replicas.live != 0 {
                verdict.harm = Some(FieldHarm::NotStopped { why });
            }
            verdict
        }
    }
}

/// Lets the chart start or stop a workload that the autoscalers with these `names` target.
fn pass_despite_autoscaler(
    replicas: &Replicas,
    names: &str,
    previous: WorkloadRevisions<'_>,
    settings: &Settings,
) -> FieldVerdict {
    // A client-side patch does not touch a field that neither manifest has.
    let is_untouched = replicas.is_unset(settings)
        && settings.apply == ApplyMode::ClientSide
        && deployed_revision(previous).is_some_and(|deployed| deployed.stored(&path()).is_null());
    if is_untouched {
        let reason = format!("a failed revision stopped it, despite {names}");
        let harm = Some(FieldHarm::StoppedByFailedRevision);
        return FieldVerdict { harm, ..replicas.pass(reason) };
    }

    let verb = if replicas.live == 0 { "starts" } else { "stops" };
    replicas.pass(format!("the chart {verb} it, despite {names}"))
}

/// Leaves the count to Helm, unless that would delete a count that `belay` has added. Plain Helm
/// would have left that one alone.
fn decide_without_autoscaler(
    workload: ObjectName<'_>,
    replicas: &Replicas,
    previous: WorkloadRevisions<'_>,
    settings: &Settings,
) -> Option<FieldVerdict> {
    let deployed = deployed_revision(previous);
    // The count of a file that has none is decided only if kubectl's last apply had one.
    let is_added_by_belay = deployed.is_some_and(has_count_added_by_belay)
        || replicas.in_last_file == Some(Value::Null);
    if replicas.is_unset(settings) && is_added_by_belay {
        return Some(replicas.keep(workload, "the chart sets none".to_owned(), settings));
    }

    let live = replicas.live;
    let reason = if is_set_by_autoscaler(&replicas.owners) {
        let advice = "if Helm reports a conflict, add --force-conflicts once";
        format!("the autoscaler that set {live} is gone; {advice}")
    } else if replicas.is_owned_by_helm(settings) {
        return None;
    } else {
        format!("{live} live, but no autoscaler targets it")
    };
    Some(replicas.pass(reason))
}

/// Fails the run, except that a missing permission only gets a warning. Plain Helm does not need
/// that permission.
fn decide_after_failed_search(replicas: &Replicas, error: &FetchError) -> FieldVerdict {
    let live = replicas.live;
    let cause = error.to_string();
    let (decision, harm) = match error {
        FetchError::Forbidden(_) => (FieldDecision::Pass, FieldHarm::CountReset { live, cause }),
        FetchError::Failed(_) => (FieldDecision::Fail, FieldHarm::UnknownAutoscalers { cause }),
    };

    let reason = format!("{live} live, and its autoscalers could not be listed");
    FieldVerdict { harm: Some(harm), ..replicas.verdict(decision, reason) }
}

fn deployed_revision(revisions: WorkloadRevisions<'_>) -> Option<PreviousObject<'_>> {
    revisions.ok()?.first().copied()
}

/// Whether `belay` wrote a count into this revision although the chart rendered none.
fn has_count_added_by_belay(revision: PreviousObject<'_>) -> bool {
    revision
        .chart_values()
        .get(&path())
        .is_some_and(|chart_value| chart_value.matches(&Value::Null))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::kedas_defaults("keda.sh/v1alpha1", json!({ "name": "web" }), true)]
    #[case::another_name("keda.sh/v1alpha1", json!({ "name": "api" }), false)]
    #[case::another_kind("keda.sh/v1alpha1", json!({ "name": "web", "kind": "StatefulSet" }), false)]
    #[case::another_group("keda.sh/v1alpha1", json!({ "name": "web", "apiVersion": "a.example/v1" }), false)]
    #[case::no_target("keda.sh/v1alpha1", json!("web"), false)]
    #[case::no_autoscaler("a.example/v1", json!({ "name": "web" }), false)]
    fn an_autoscaler_counts_only_if_it_targets_the_workload(
        #[case] version: &str,
        #[case] target: Value,
        #[case] expected: bool,
    ) {
        let spec = json!({ "scaleTargetRef": target });
        let object = json!({ "apiVersion": version, "kind": "ScaledObject", "spec": spec });
        assert_eq!(find_autoscaler([&object], "Deployment", "web").is_some(), expected);
    }

    #[rstest]
    #[case::its_owner_goes("idle", false, true)]
    #[case::its_owner_is_replaced("new", true, true)]
    #[case::its_owner_is_not_the_charts("new", false, false)]
    fn kedas_hpa_goes_with_its_scaled_object(
        #[case] owner: &str,
        #[case] is_rendered: bool,
        #[case] expected: bool,
    ) {
        let scaled = |name| {
            json!({
                "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject",
                "name": name, "metadata": { "name": name },
            })
        };
        let record = serde_json::from_value(json!({ "name": "web" })).unwrap();
        let history = History::new("shop", [record], |_| vec![scaled("idle")]);
        let owner = scaled(owner);
        let hpa = json!({ "metadata": { "namespace": "shop", "ownerReferences": [owner] } });
        let rendered = Vec::from_iter(is_rendered.then_some(&owner));

        assert_eq!(
            is_removed_by_upgrade(&hpa, &rendered, || Some(&history), &Settings::default()),
            expected
        );
    }
}
