//! Puts the plan of a rollback into lines, for a terminal or for the dashboard.

use belay_api::annotations::AnnotationKey;
use belay_engine::advice::{advice_against_upgrade, condition_with_suspect};

use crate::{
    facts::{live::describe_version, plan::RollbackPreview},
    print::{Line, Paint},
    verbs::{
        plan::{label, row},
        target::Target,
    },
};

/// Formats the plan for the confirmation prompt. Each text starts with two spaces, because the
/// label `container NAME` can fill the whole column of labels.
pub(super) fn for_terminal(target: &Target, plan: &RollbackPreview) -> Vec<Line> {
    let mut lines = vec![target.heading("Roll back"), Line::new()];
    let source = target.live.source(&target.prefix);
    for (index, change) in plan.changes.iter().enumerate() {
        // The Releases are the same for all containers, so only the first line names them.
        let releases = match index {
            0 => format!("  ({} → {}, {})", plan.from, plan.to, plan.destination_summary),
            _ => String::new(),
        };
        let line = label(&format!("container {}", change.container))
            .with(Paint::Warn, format!("  {}", describe_version(&change.from, source.as_ref())))
            .plain("  →  ")
            .with(Paint::Good, describe_version(&change.to, source.as_ref()))
            .plain(releases);
        lines.push(line);
    }

    if let Some(digest) = &plan.digest_change {
        lines.push(row("digest", format!("  {}  →  {}", digest.from, digest.to)));
    }
    if let Some(others) = target.describe_other_members() {
        let tag = &plan.from_tag;
        lines.push(row("also", format!("  rolls back {others}, if they run {tag}")));
    }
    if target.annotation(AnnotationKey::Before).is_some() {
        lines.push(row("migration", "  is neither run nor undone"));
    }
    lines.push(row("only image", "  chart values and configuration stay as they are"));
    lines.extend(suspect_rows(target, "  "));
    lines.push(row("next", format!("  {}", plan.next_update)));
    lines.push(row("ownership", format!("  {}", plan.ownership)));
    for line in &plan.helm_forecast {
        lines.push(row("helm", format!("  {line}")));
    }
    if let Some(other) = &plan.waits_for {
        lines.push(row("waits for", format!("  {}, which {} began", other.name, other.started_by)));
    }
    lines.push(Line::new());
    lines
}

/// Formats the plan as a few sentences. They are true with and without `--hold`, because the person
/// chooses that after reading them.
pub(super) fn for_page(target: &Target, plan: &RollbackPreview) -> Vec<Line> {
    let RollbackPreview { from_tag, to_tag, destination_summary, .. } = plan;
    let mut lines = vec![
        target.heading("Roll back"),
        row("version", format!("Belay replaces {from_tag} with {to_tag} ({destination_summary}).")),
        row("settings", "Only the image changes. Chart values and configuration stay as they are."),
    ];
    lines.extend(suspect_rows(target, ""));

    if let Some(others) = target.describe_other_members() {
        lines
            .push(row("group", format!("Belay also rolls back {others}, if they run {from_tag}.")));
    }
    if target.annotation(AnnotationKey::Before).is_some() {
        lines.push(row("database", "Belay does not undo the migration."));
    }
    if let Some(other) = &plan.waits_for {
        lines.push(row(
            "start",
            format!("This waits for the rollback that {} has begun.", other.started_by),
        ));
    }

    let next = if target.live.is_held(&target.prefix) {
        "Updates stay on hold."
    } else if target.live.is_in_manual_mode(&target.prefix) {
        "Belay deploys the next version that somebody names, unless you hold updates."
    } else {
        "Belay deploys the next new release, unless you hold updates."
    };
    lines.push(row("afterwards", next));
    lines
}

/// Warns that the rollback is unlikely to help, if the operator suspects a Helm upgrade.
fn suspect_rows(target: &Target, indent: &str) -> Vec<Line> {
    let problem = target.snapshot.status().and_then(condition_with_suspect);
    let message = problem.map_or("", |problem| &problem.message);
    let Some(advice) = advice_against_upgrade(message) else { return Vec::new() };
    vec![
        label("suspect").with(Paint::Warn, format!("{indent}{message}")),
        row("instead", format!("{indent}{}", advice.template())),
    ]
}
