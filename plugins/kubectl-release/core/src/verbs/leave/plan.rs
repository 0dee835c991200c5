//! Describes what `leave` will do: in full for one target, and each fact once for several.

use std::collections::BTreeMap;

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    advice::Suggestion, annotations::is_helm, history::has_ended, plan::command_to_end_pause,
};
use belay_ownership::{FieldPath, Ownership};
use kube::ResourceExt as _;

use super::patch::annotation_keys;
use crate::{
    Cluster,
    facts::{
        helm::{Forecast, HelmReleases, review},
        plan::followed_containers,
    },
    print::plan::{Plan, Row, row},
    verbs::{display::pluralize, target::Target},
};

const NO_ROLLOUT: &str = "no rollout: the pod template is not touched";

pub(super) fn build(targets: &[Target], cluster: &Cluster) -> Plan {
    if let [target] = targets {
        return target.plan("Leave", rows_for_one(target));
    }

    let heading = format!("Leave {} in {}", pluralize(targets.len(), "target"), cluster.describe());
    Plan { heading, rows: if targets.is_empty() { Vec::new() } else { rows_for_several(targets) } }
}

fn rows_for_one(target: &Target) -> Vec<Row> {
    let helm_releases = HelmReleases::default();
    let keys = annotation_keys(&target.live, &target.prefix);
    let mut rows = Vec::new();
    for container in followed_containers(&target.snapshot, &target.live, &target.prefix) {
        rows.push(row("container", format!("{}  stays {}", container.name, container.image)));
    }
    rows.push(row("pods", NO_ROLLOUT));
    rows.push(row("removes", format!("{}; the ReleaseTarget is deleted", keys.join(", "))));
    rows.push(row("", format!("the entry of {} in managedFields", target.live.operator_manager)));

    rows.extend(list_warnings(target, &helm_releases).into_iter().map(|text| row("warning", text)));
    rows.extend(rows_about_pause(target).into_iter().flatten());

    // Several containers often have the same forecast, which is then printed once.
    let forecasts = forecast_upgrades(target, &helm_releases);
    let mut helm_lines: Vec<String> = forecasts.iter().flat_map(Forecast::lines).collect();
    helm_lines.dedup();
    for line in helm_lines {
        rows.push(row("helm, then", line));
    }
    if let Some(forecast) = forecasts.iter().find(|forecast| !forecast.is_kept_by_plain_helm()) {
        let text = format!(
            "set the chart's image to {} first, so that Helm keeps it",
            forecast.live_image
        );
        rows.push(row("hint", text));
    }
    rows
}

fn rows_for_several(targets: &[Target]) -> Vec<Row> {
    let names: Vec<_> = targets.iter().map(|target| target.snapshot.qualified_name()).collect();
    let width = names.iter().map(String::len).max().unwrap_or_default();

    let mut rows = Vec::new();
    let mut warnings = BTreeMap::<_, Vec<_>>::new();
    let mut not_kept = Vec::new();
    let helm_releases = HelmReleases::default();
    for (target, name) in targets.iter().zip(&names) {
        for container in followed_containers(&target.snapshot, &target.live, &target.prefix) {
            let label = if rows.is_empty() { "stays" } else { "" };
            rows.push(row(
                label,
                format!("{name:<width$}  {}  {}", container.name, container.image),
            ));
        }
        for warning in list_warnings(target, &helm_releases) {
            warnings.entry(warning).or_default().push(name.as_str());
        }
        if !forecast_upgrades(target, &helm_releases).iter().all(Forecast::is_kept_by_plain_helm) {
            not_kept.push(name.as_str());
        }
    }
    rows.push(row("pods", NO_ROLLOUT));
    rows.push(row(
        "removes",
        "Belay's annotations and its entries in managedFields; the ReleaseTargets are deleted",
    ));

    let name_affected = |affected: &[&str]| {
        if affected.len() == targets.len() { "each target".to_owned() } else { affected.join(", ") }
    };
    for (warning, affected) in warnings {
        rows.push(row("warning", format!("{}: {warning}", name_affected(&affected))));
    }
    rows.extend(targets.iter().filter_map(rows_about_pause).flatten());
    if !not_kept.is_empty() {
        let text = "set the chart's image to the one above first, so that Helm keeps it";
        rows.push(row("hint", format!("{}: {text}", name_affected(&not_kept))));
    }
    rows
}

fn list_warnings(target: &Target, helm_releases: &HelmReleases) -> Vec<String> {
    let mut warnings = Vec::new();

    let ownership = Ownership::decode(target.workload.managed_fields());
    let repo = target.prefix.key(AnnotationKey::Repo);
    let owners = ownership.at(&FieldPath::of_fields(["metadata", "annotations", &repo])).owners;
    if owners.iter().any(|owner| is_helm(owner.entry.manager())) {
        let source = target.annotation(AnnotationKey::CopiedFrom);
        let place = source.map(|source| format!(" on {source}")).unwrap_or_default();
        warnings.push(format!(
            "the chart sets {repo}{place}: take it out there too, or the next `helm upgrade` brings \
             it back"
        ));
    }

    // Beside a CronJob of the chart, the hook runs only at an install, so nothing would migrate.
    let helm_release = helm_releases.find(&target.live, &target.snapshot.helm_records);
    if let Some(template) = target.migration_template()
        && !review::has_job(&helm_release, &target.live, &target.prefix)
    {
        warnings.push(format!(
            "Belay no longer runs the migration {template} for it, and a hook that runs only at an \
             install does not migrate: make that hook run at each upgrade too, with pre-upgrade"
        ));
    }
    if !target.snapshot.rollbacks.values().all(has_ended) {
        warnings.push("a Rollback is under way and will not be finished".to_owned());
    }
    warnings
}

/// Where the operator may not write, it cannot end its pause, and no status shows that afterwards.
fn rows_about_pause(target: &Target) -> Option<[Row; 2]> {
    target.why_read_only()?;
    let pause = target.snapshot.status()?.pause.as_ref()?;
    let command = command_to_end_pause(pause, &target.snapshot.namespace, &target.prefix)?;

    let warning = format!("the ScaledObject {} stays paused, until you run:", pause.scaled_object);
    Some([row("warning", warning), row("", target.command(Suggestion::Kubectl(command)))])
}

/// Forecasts the next `helm upgrade` after Belay has left.
fn forecast_upgrades(target: &Target, helm_releases: &HelmReleases) -> Vec<Forecast> {
    // Predict it for the workload as it will be: without Belay's annotations, and without the
    // operator among the owners.
    let mut live = target.live.clone();
    for key in annotation_keys(&target.live, &target.prefix) {
        live.annotations.remove(&key);
    }
    let helm_release = helm_releases.find(&live, &target.snapshot.helm_records);

    let mut forecasts = Vec::new();
    for container in followed_containers(&target.snapshot, &target.live, &target.prefix) {
        let mut owners = container.owners.clone();
        owners.retain(|owner| owner.manager() != target.live.operator_manager);
        let image = &container.image;
        let forecast =
            Forecast::assuming(&helm_release, &live, container, image, &owners, &target.prefix);
        forecasts.extend(forecast);
    }
    forecasts
}
