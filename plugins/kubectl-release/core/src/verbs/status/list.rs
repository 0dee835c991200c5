//! The table of targets, with one row for each group, and for each target without one.

use std::{collections::BTreeSet, mem};

use belay_api::{
    AnnotationPrefix, NextStep,
    annotations::Checked,
    target::{Gate, UpdateStep},
};
use belay_engine::{
    advice::{Placeholders, Suggestion},
    annotations::Migrator,
};
use belay_ownership::Identity;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::{
    args::StatusArgs,
    backlog::{
        describe_incomplete_first_rollout, is_behind, newer_versions, observed_update,
        waiting_version,
    },
    view::recorded_workload,
};
use crate::{
    Cluster, Error,
    facts::{
        helm::DeclaredImage,
        live::{LiveContainer, LiveWorkload, shorten_image_with_version, tag},
        obstacle::{StuckRelease, why_read_only},
        snapshot::{Fact, Fleet, ListedTarget, NamespacedName, prefix_of},
        state::{Application, Assessment, PodCount, Position, State, needs_person},
        summary::TargetSummary,
    },
    print::{Line, Paint, Table, table::Shrink},
    verbs::display::{DisplayOptions, skipped_namespace_columns},
};

const COLUMNS: &[&str] =
    &["NAMESPACE", "NAME", "STATUS", "IMAGE", "WANTED", "READY", "OWNER", "SINCE"];
const WIDE_COLUMNS: &[&str] =
    &["TARGET", "CONTAINER", "DIGEST", "HELM-RELEASE", "CHART-TAG", "MESSAGE"];

/// The cell of a value that could not be read. The reason goes to standard error.
const UNKNOWN_CELL: &str = "?";

/// The order in which columns shrink on a narrow terminal. `IMAGE` stays, as it shows what serves.
const SHRINK_STEPS: &[Shrink] = &[
    Shrink::Remove("OWNER"),
    Shrink::Cut("IMAGE", 20),
    Shrink::Remove("SINCE"),
    Shrink::Remove("READY"),
    Shrink::Cut("WANTED", 24),
    Shrink::Cut("NAMESPACE", 16),
    Shrink::Cut("NAME", 20),
    Shrink::Remove("WANTED"),
];

/// Reads the targets into `fleet`, with all that their rows need. If only some have `changed`, it
/// reads only those. After an error, `fleet` is as it was.
pub(super) async fn read(
    cluster: &Cluster,
    args: &StatusArgs,
    prefix: Option<&AnnotationPrefix>,
    fleet: &mut Fleet,
    changed: Option<&BTreeSet<NamespacedName>>,
    now: Timestamp,
) -> Result<(), Error> {
    let scope = cluster.scope(args.all_namespaces);
    let selector = args.selector.as_deref();
    if let Some(changed) = changed {
        cluster.update_fleet(fleet, changed, selector, args.depth(), prefix).await?;
    } else {
        fleet.replace_targets(cluster.read_fleet(scope, selector, args.depth(), prefix).await?);
    }

    if args.needs_states() {
        cluster.read_pods_of_unsettled(fleet, prefix, now).await;
    }
    if args.output.is_wide() {
        cluster.read_rollback_causes(fleet, prefix).await;
    }
    Ok(())
}

/// Keeps the targets that the arguments ask for.
pub(super) fn retain_selected(fleet: &mut Fleet, args: &StatusArgs, options: &DisplayOptions) {
    // The list is taken out while it is filtered, because `summary` borrows the whole fleet.
    let mut targets = mem::take(&mut fleet.targets);
    targets.retain(|listed| {
        let summary = fleet.summary(listed);
        let name = listed.target.value.name_any();
        let assessment = listed.assess(&fleet.operators, options.now);
        args.status_selector.as_ref().is_none_or(|selector| selector.shows(assessment.state))
            && (args.name.is_none() || args.names().any(|given| *given == name))
            && (!args.behind
                || assessment.needs_attention()
                || is_behind(listed, &summary, options))
    });
    fleet.targets = targets;
}

pub(super) fn build_table(fleet: &Fleet, args: &StatusArgs, options: &DisplayOptions) -> Table {
    let hidden_columns = skipped_namespace_columns(args.all_namespaces);
    let wide_columns = if options.is_wide { WIDE_COLUMNS } else { &[] };
    let mut table = Table::new(&[&COLUMNS[hidden_columns..], wide_columns].concat())
        .with_headers(!args.no_headers)
        .with_whole_commits(options.is_wide);
    if let Some(columns) = options.columns
        && !options.is_wide
    {
        table.fit(columns, SHRINK_STEPS);
    }

    let mut rows = find_rows(fleet, args);
    rows.sort_by_cached_key(|row| {
        let (_, assessment) = row.speaker(None, &fleet.operators, options.now);
        Position::new(NamespacedName::from_object(&row.main.target.value), &assessment)
    });
    for row in &rows {
        table.push_row(row_cells(fleet, row, options).into_iter().skip(hidden_columns));
    }
    table
}

/// Whoever asks for details, or names targets, gets a row for each.
pub(super) fn find_rows<'f>(fleet: &'f Fleet, args: &StatusArgs) -> Vec<Application<'f>> {
    if args.output.is_wide() || args.output.machine_format().is_some() || args.name.is_some() {
        return fleet.targets.iter().map(Application::alone).collect();
    }
    Application::find_all(&fleet.targets)
}

/// Says what a version waits for, in one word.
fn gate_label(gate: Gate) -> &'static str {
    match gate {
        Gate::Approval => "approve",
        Gate::Hold => "hold",
        Gate::Age => "age",
        Gate::Window => "window",
        Gate::Range => "range",
        Gate::NotChecked => "unchecked",
        Gate::Undone => "undone",
        Gate::WaitingForGroup => "group",
        Gate::WaitingForMigration => "migration",
        Gate::Blocked | Gate::FailedElsewhere => "blocked",
        _ if gate.step() == Some(UpdateStep::Image) => "image",
        _ => "queued",
    }
}

/// Returns a note for each application whose pods fail or are missing, and for each newer release
/// that needs a person or that the table has no room for.
pub(super) fn notes(fleet: &Fleet, table: &Table, options: &DisplayOptions) -> Vec<String> {
    let shows_wanted = table.shows("WANTED", options.style);
    let mut notes = Vec::new();
    for application in Application::find_all(&fleet.targets) {
        let (listed, assessment) = application.speaker(None, &fleet.operators, options.now);
        let summary = fleet.summary(listed);
        let namespace = listed.target.value.namespace().unwrap_or_default();
        let name = listed.target.value.name_any();
        let heading = format!("note: {namespace}/{name}:");
        let names = Placeholders {
            target: &name,
            namespace: Some(&namespace),
            cluster: Some(&options.cluster_flags),
            ..Placeholders::default()
        };
        let command = |step: Suggestion| names.show(&step).unwrap_or_default();

        if let Some(why) = listed.status().and_then(why_read_only) {
            notes.push(format!("{heading} {why}"));
        }

        let in_table = if shows_wanted { waiting_version(listed, &summary, options) } else { None };
        for version in newer_versions(listed, options) {
            if version.gate == Gate::Approval {
                let next = command(step_for_approval(listed, &version.tag, options));
                notes.push(format!("{heading} {}; run: {next}", version.line));
            } else if needs_person(version.gate) || in_table.as_ref() != Some(&version) {
                notes.push(format!("{heading} {}", version.line));
            }
        }
        let first_rollout = describe_incomplete_first_rollout(listed, &summary);
        if let Some(text) = first_rollout.or_else(|| describe_pods(&assessment, &summary)) {
            notes.push(format!("{heading} {text}; run: {}", command(NextStep::Why.into())));
        }
        // Without a gate, Belay is unsure which version is next, so none of the above names it.
        if let Some(stuck) = listed.status().and_then(StuckRelease::from_status)
            && stuck.gated.is_none()
        {
            notes.push(format!("{heading} {}", stuck.line));
        }
    }
    notes
}

/// `approve` refuses to skip a hook, and cannot start anything in the mode `observe`. A list does
/// not read enough to tell what to do instead.
fn step_for_approval(listed: &ListedTarget, tag: &str, options: &DisplayOptions) -> Suggestion {
    let prefix = prefix_of(&listed.target.value, options.prefix_flag.as_ref());
    let would_fail = listed.live().is_some_and(|live| {
        let has_hook = live.checked(&prefix) == Some(Checked::Hook)
            && live.migrator(&prefix) == Some(Migrator::Helm);
        has_hook || live.is_in_observe_mode(&prefix)
    });
    if would_fail { NextStep::Why.into() } else { Suggestion::for_version(NextStep::Approve, tag) }
}

/// Says what is wrong with the pods, for which a row has no room. That a rollout lacks as many pods
/// as its strategy permits is no news.
fn describe_pods(assessment: &Assessment, summary: &TargetSummary) -> Option<String> {
    let is_news = match assessment.state {
        State::PodsMissing => summary.progressing.is_none() || assessment.has_too_few_pods(),
        state => state.is_about_pods(),
    };
    is_news.then(|| assessment.line())
}

/// Returns all cells of a row, including the wide ones.
pub fn row_cells(fleet: &Fleet, row: &Application<'_>, options: &DisplayOptions) -> Vec<Line> {
    let (listed, assessment) = row.speaker(None, &fleet.operators, options.now);
    let others = fleet.targets.iter().filter(|other| other.is_in_group_with(listed));
    let assessment =
        assessment.beside_leader(listed.status(), others, &fleet.operators, options.now);
    let target = &listed.target.value;
    let status = target.status.clone().unwrap_or_default();
    let summary = fleet.summary(listed);
    let prefix = prefix_of(target, options.prefix_flag.as_ref());
    let live = listed.live();
    let waiting = waiting_version(listed, &summary, options);

    let container =
        live.and_then(|live| live.followed(&status.containers, &prefix).into_iter().next());
    let current = status.current.clone().unwrap_or_default();
    let image = match container {
        Some(container) => image_cell(container, listed.details.serving.as_deref()),
        None => shorten_image_with_version(
            &current.image.unwrap_or_default(),
            &current.tag.unwrap_or_default(),
        ),
    };
    let wanted = match (&waiting, observed_update(listed, &summary)) {
        (Some(version), _) => {
            Line::styled(Paint::Warn, format!("{}:{}", gate_label(version.gate), version.tag))
        }
        (None, Some(tag)) => format!("observe:{tag}").into(),
        (None, None) => status.wanted.clone().unwrap_or_default().tag.unwrap_or_default().into(),
    };
    let workload = match live {
        Some(live) => live.resource.clone(),
        None => recorded_workload(&status),
    };
    let owner = match (live, container) {
        (Some(live), Some(container)) => owner_cell(live, container),
        _ => missing_cell(listed),
    };
    let icon = assessment.state.icon();
    let since = assessment.state.since(&status);
    // The member that a person has rolled back only waits, and its block does not say why.
    let went_back = assessment.state == State::RolledBack
        || (assessment.state == State::Waiting && listed.details.rollback_cause.is_some());
    let message = match waiting {
        _ if assessment.state.is_about_pods() || went_back => assessment.line(),
        Some(version) if !summary.is_bad() => version.line,
        _ => summary.sentence(),
    };
    let name = match row.count_others() {
        Some(others) => format!("{} {others}", row.main.name()),
        None => row.main.name().to_owned(),
    };

    vec![
        target.namespace().unwrap_or_default().into(),
        name.into(),
        Line::styled(icon.paint(), assessment.state.label()),
        image.into(),
        wanted,
        if live.is_some() { ready_cell(row.pods()) } else { missing_cell(listed) },
        owner,
        since.map(|since| options.format_age(since)).unwrap_or_default().into(),
        workload.into(),
        status.containers.join(",").into(),
        current.digest.unwrap_or_default().into(),
        live.map_or_else(|| missing_cell(listed), helm_release_cell),
        listed.declared_image.as_ref().map_or_else(|| missing_cell(listed), chart_tag_cell),
        message.into(),
    ]
}

/// Returns the cell for a missing value. It is empty if the workload has no such value, and unknown
/// if the workload could not be read.
fn missing_cell(listed: &ListedTarget) -> Line {
    match listed.live {
        Fact::Known(_) => Line::new(),
        Fact::Unknown(_) => Line::styled(Paint::Warn, UNKNOWN_CELL),
    }
}

/// READY counts the pods of all versions. So while only the pods of another version are ready, the
/// cell names that version, and WANTED has the workload's.
fn image_cell(container: &LiveContainer, serving: Option<&[String]>) -> String {
    let version = container.version();
    let image = shorten_image_with_version(&container.image, &version);
    match serving {
        Some(serving) if !serving.is_empty() && !serving.contains(&version) => {
            format!("{}:{}", image.split(':').next().unwrap_or_default(), serving.join(","))
        }
        _ => image,
    }
}

fn helm_release_cell(live: &LiveWorkload) -> Line {
    live.helm_release().unwrap_or_default().to_owned().into()
}

fn chart_tag_cell(chart: &DeclaredImage) -> Line {
    match &chart.image {
        Ok(image) => tag(image).into(),
        Err(_) => Line::styled(Paint::Warn, UNKNOWN_CELL),
    }
}

fn ready_cell(pods: Option<PodCount>) -> Line {
    let Some(PodCount { available, wanted, .. }) = pods else { return "-".into() };
    let paint = if available >= wanted { Paint::Plain } else { Paint::Warn };
    Line::styled(paint, format!("{available}/{wanted}"))
}

/// Returns the OWNER cell: the operator if it owns the image, otherwise the first other owner.
fn owner_cell(live: &LiveWorkload, container: &LiveContainer) -> Line {
    let shown = if container.is_owned_by(&live.operator_manager) {
        Some(live.operator_manager.as_str())
    } else {
        container
            .owners
            .iter()
            .map(Identity::manager)
            .find(|manager| *manager != live.operator_manager)
    };
    match shown {
        Some(name) => Line::styled(Paint::manager(name), name),
        None if live.has_managed_fields => Line::styled(Paint::Warn, "nobody"),
        None => Line::styled(Paint::Warn, UNKNOWN_CELL),
    }
}
