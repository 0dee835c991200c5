//! Puts the plan of a rollback into sentences, for the terminal and the dashboard alike.

use belay_api::annotations::AnnotationKey;
use belay_engine::{advice::UNDO_CHANGE, notes::template_change};

use crate::{
    facts::{
        helm::{Forecast, HelmRelease, chart::used_belay},
        plan::{RollbackPreview, followed_containers},
    },
    print::plan::{Plan, row},
    verbs::target::Target,
};

/// Without `will_hold`, the sentences also stay true if the person chooses a hold after all.
pub(super) fn build_plan(target: &Target, plan: &RollbackPreview, will_hold: bool) -> Plan {
    let RollbackPreview { from_tag, destination, .. } = plan;
    let mut rows = vec![
        row("version", format!("Belay replaces {from_tag} with {destination}.")),
        row("settings", "Only the image changes. Chart values and configuration stay as they are."),
    ];
    let status = target.snapshot.status();
    if let Some(change) = status.and_then(|status| template_change(&status.conditions)) {
        rows.extend([row("changed", change), row("instead", UNDO_CHANGE.template())]);
    }

    if let Some(others) = target.describe_other_members() {
        rows.push(row("group", format!("Belay also rolls back {others}, if they run {from_tag}.")));
    }
    if target.annotation(AnnotationKey::Before).is_some() {
        rows.push(row("database", "Belay does not undo the migration."));
    }
    if let Some(other) = &plan.waits_for {
        rows.push(row("start", format!("This waits for the rollback that {other} has begun.")));
    }

    if needs_post_renderer(target, plan) {
        let warning = "Without --post-renderer belay, the next `helm upgrade` fails or changes the \
                       version.";
        rows.push(row("helm", warning));
    }

    rows.extend(plan.block.as_ref().map(|block| row("block", block)));
    if will_hold && let Some(hold) = target.describe_hold() {
        rows.push(row("hold", format!("This replaces {hold}")));
    }
    rows.push(row("afterwards", describe_afterwards(target, will_hold)));
    target.plan("Roll back", rows)
}

fn describe_afterwards(target: &Target, will_hold: bool) -> &'static str {
    if will_hold || target.live.is_held(&target.prefix) {
        "Updates stay on hold until somebody resumes them."
    } else if target.live.is_in_manual_mode(&target.prefix) {
        "Belay deploys the next version that somebody names, unless you hold updates."
    } else {
        "Belay deploys the next new version, unless you hold updates."
    }
}

/// Whether only the post-renderer keeps the version after the rollback, and the last upgrade ran
/// without it.
fn needs_post_renderer(target: &Target, plan: &RollbackPreview) -> bool {
    let Target { snapshot, live, prefix, .. } = target;
    let helm_release = HelmRelease::from_records(live, &snapshot.helm_records);
    if !matches!(&helm_release, HelmRelease::Release(record) if !used_belay(record)) {
        return false;
    }

    let containers = followed_containers(snapshot, live, prefix);
    let mut forecasts = containers.iter().zip(&plan.changes).filter_map(|(container, change)| {
        Forecast::after_apply(&helm_release, live, container, &change.to, prefix)
    });
    forecasts.any(|forecast| forecast.is_kept_with_belay() && !forecast.is_kept_by_plain_helm())
}
