//! Puts the plan of a rollback into sentences, for the terminal and the dashboard alike.

use belay_api::annotations::AnnotationKey;
use belay_engine::advice::{advice_against_upgrade, condition_with_suspect};

use crate::{
    facts::plan::RollbackPreview,
    print::Line,
    verbs::{plan::row, target::Target},
};

/// Without `will_hold`, the sentences also stay true if the person chooses a hold after all.
pub(super) fn plan(target: &Target, plan: &RollbackPreview, will_hold: bool) -> Vec<Line> {
    let RollbackPreview { from_tag, destination, .. } = plan;
    let mut lines = vec![
        target.heading("Roll back"),
        Line::new(),
        row("version", format!("Belay replaces {from_tag} with {destination}.")),
        row("settings", "Only the image changes. Chart values and configuration stay as they are."),
    ];
    lines.extend(suspect_rows(target));

    if let Some(others) = target.describe_other_members() {
        lines
            .push(row("group", format!("Belay also rolls back {others}, if they run {from_tag}.")));
    }
    if target.annotation(AnnotationKey::Before).is_some() {
        lines.push(row("database", "Belay does not undo the migration."));
    }
    if let Some(other) = &plan.waits_for {
        lines.push(row("start", format!("This waits for the rollback that {other} has begun.")));
    }

    lines.extend(plan.block.as_ref().map(|block| row("block", block)));
    lines.extend([row("afterwards", describe_afterwards(target, will_hold)), Line::new()]);
    lines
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

/// Warns that the rollback is unlikely to help, if the operator suspects a Helm upgrade.
fn suspect_rows(target: &Target) -> Vec<Line> {
    let problem = target.snapshot.status().and_then(condition_with_suspect);
    let message = problem.map_or("", |problem| &problem.message);
    let Some(advice) = advice_against_upgrade(message) else { return Vec::new() };
    vec![row("suspect", message), row("instead", advice.template())]
}
