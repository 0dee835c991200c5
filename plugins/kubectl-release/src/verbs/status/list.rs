//! The table of targets, one row each.

use std::str::FromStr;

use belay_api::{
    NamedValue as _,
    reasons::{PassiveReason, TargetReadyReason},
    target::{Attention, Gate, Note, UpdateStep},
};
use belay_ownership::Identity;
use kube::ResourceExt as _;

use super::{args::StatusArgs, view::Options};
use crate::{
    facts::{
        live::{Live, LiveContainer, short_as, tag},
        obstacle::{Newer, Stuck, is_held_up, outside_range, selection_note, waiting},
        summary::Summary,
    },
    print::{Icon, Line, Paint, Table, table::Shrink},
    read::{
        Fact,
        fleet::{Fleet, Member, prefix_of},
    },
};

const COLUMNS: &[&str] =
    &["NAMESPACE", "NAME", "STATUS", "IMAGE", "WANTED", "READY", "OWNER", "SINCE"];
const WIDE_COLUMNS: &[&str] =
    &["TARGET", "CONTAINER", "DIGEST", "HELM-RELEASE", "CHART-TAG", "MESSAGE"];

/// Marks a value that could not be read. The reason goes to standard error.
const UNKNOWN: &str = "?";

/// The order in which columns shrink on a narrow terminal, each with the width that it shrinks to.
/// A width of 0 removes the column.
const SHRINK: &[Shrink] = &[
    ("OWNER", 0),
    ("IMAGE", 20),
    ("SINCE", 0),
    ("READY", 0),
    ("WANTED", 24),
    ("NAMESPACE", 16),
    ("NAME", 20),
    ("IMAGE", 0),
];

/// The value of `--status-selector`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusSelector {
    statuses: Vec<&'static str>,
    is_excluding: bool,
}

impl FromStr for StatusSelector {
    type Err = String;

    /// Parses `status=A,B` or `status!=A`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (is_excluding, words) = match text.split_once('=') {
            Some(("status!", words)) => (true, words),
            Some(("status", words)) => (false, words.trim_start_matches('=')),
            _ => return Err("expected status=WORD or status!=WORD".to_owned()),
        };

        let mut all: Vec<_> = TargetReadyReason::ALL.iter().map(|reason| reason.as_str()).collect();
        all.push(PassiveReason::Observed.as_str());
        let status = |word: &str| {
            all.iter().copied().find(|known| known.eq_ignore_ascii_case(word.trim())).ok_or_else(
                || {
                    let known = all.join(", ");
                    format!("a status is one of {known}; --behind lists the targets that wait")
                },
            )
        };
        Ok(Self { statuses: words.split(',').map(status).collect::<Result<_, _>>()?, is_excluding })
    }
}

impl StatusSelector {
    fn shows(&self, summary: &Summary) -> bool {
        self.statuses.contains(&summary.word.as_str()) != self.is_excluding
    }
}

/// Keeps the members that the arguments ask for.
pub(super) fn select(fleet: &mut Fleet, args: &StatusArgs, options: &Options) {
    let mut members = std::mem::take(&mut fleet.members);
    members.retain(|member| {
        let summary = fleet.summary(member);
        let name = member.target.value.name_any();
        args.status_selector.as_ref().is_none_or(|selector| selector.shows(&summary))
            && (args.name.is_none() || args.names().any(|given| *given == name))
            && (!args.behind || is_behind(member, &summary, options))
    });
    fleet.members = members;
}

/// Whether a newer version does not run, or a person must act. A rollout that goes well is neither.
pub(crate) fn is_behind(member: &Member, summary: &Summary, options: &Options) -> bool {
    let Some(status) = member.status() else { return true };
    let current = status.current.as_ref().and_then(|current| current.tag.as_ref());
    let wanted = status.wanted.as_ref().and_then(|wanted| wanted.tag.as_ref());

    problem(member, summary).is_some()
        || (summary.progressing.is_none() && wanted.is_some() && wanted != current)
        || !newer(member, options).is_empty()
}

/// Describes what is wrong with the target itself, whatever newer versions there are.
pub(crate) fn problem(member: &Member, summary: &Summary) -> Option<String> {
    const URGENT: [Note; 4] =
        [Note::CrashLoop, Note::NextReleaseUnclear, Note::Withdrawn, Note::PauseOverdue];

    if matches!(summary.icon(), Icon::Bad | Icon::Warn) || is_held_up(summary) {
        return Some(summary.sentence());
    }
    let status = member.status()?;
    let urgent_note = URGENT.into_iter().find_map(|note| selection_note(status, note));
    unstarted(member, summary).or(urgent_note.map(str::to_owned))
}

/// Describes a first rollout that lacks pods. Belay has no Release to judge it by, and no earlier
/// version may be serving.
fn unstarted(member: &Member, summary: &Summary) -> Option<String> {
    let replicas = member.live().filter(|live| live.has_replicas())?.replicas;
    let running = replicas.available.min(replicas.updated);
    (summary.is_first_rollout() && running < replicas.wanted)
        .then(|| format!("its first rollout has {running} of {} pods", replicas.wanted))
}

/// Builds the table. `with_namespace` adds the column for `-A`.
pub(super) fn table(fleet: &Fleet, with_namespace: bool, options: &Options) -> Table {
    let skip = usize::from(!with_namespace);
    let wide = if options.wide { WIDE_COLUMNS } else { &[] };
    let mut table = Table::of(&[&COLUMNS[skip..], wide].concat());
    if let Some(columns) = options.columns.filter(|_| !options.wide) {
        table.fit(columns, SHRINK);
    }

    for member in &fleet.members {
        table.row(row(fleet, member, options).into_iter().skip(skip));
    }
    table
}

/// The newer versions that do not run, each with its gate, its tag and a line about both. Those
/// that wait for a person come first.
pub(crate) fn newer(member: &Member, options: &Options) -> Vec<(Gate, String, String)> {
    let Some(status) = member.status() else { return Vec::new() };
    let prefix = prefix_of(&member.target.value, options.prefix.as_ref());
    let to_owned = |(gate, tag, line): Newer<'_>| (gate, tag.to_owned(), line);

    let mut versions: Vec<_> = waiting(status).map(to_owned).collect();
    versions.sort_by_key(|(gate, ..)| gate.attention() != Attention::Requested);
    versions.extend(
        Stuck::of(status).and_then(|stuck| stuck.gated.map(|(gate, tag)| (gate, tag, stuck.line))),
    );
    versions.extend(outside_range(status, member.live(), &prefix).map(to_owned));
    versions
}

/// The version that the column WANTED shows in place of the one that runs, and why it waits.
pub(crate) fn awaited(
    member: &Member,
    summary: &Summary,
    options: &Options,
) -> Option<(Gate, String, String)> {
    let first = newer(member, options).into_iter().next();
    first.filter(|(gate, ..)| match gate {
        Gate::WaitingForMigration if summary.migrating().is_some() => summary.stalled.is_none(),
        _ if summary.progressing.is_some() => false,
        Gate::Range if observed_update(member, summary).is_some() => false,
        Gate::Approval => true,
        _ => summary.stalled.is_none(),
    })
}

/// The tag that Belay would deploy, if it did not only observe the target.
fn observed_update<'m>(member: &'m Member, summary: &Summary) -> Option<&'m str> {
    let wanted = member.status()?.wanted.as_ref()?;
    wanted.tag.as_deref().filter(|_| summary.is_observed() && wanted.release.is_none())
}

/// What a version waits for, in one word.
fn word(gate: Gate) -> &'static str {
    match gate {
        Gate::Approval => "approve",
        Gate::Hold => "hold",
        Gate::Age => "age",
        Gate::Window => "window",
        Gate::Range => "range",
        Gate::WaitingForGroup => "group",
        Gate::WaitingForMigration => "migration",
        Gate::Blocked | Gate::FailedElsewhere => "blocked",
        _ if gate.step() == Some(UpdateStep::Image) => "image",
        _ => "queued",
    }
}

/// Returns a note for each newer release that needs a person, or that the table has no room for.
pub(super) fn notes(fleet: &Fleet, options: &Options) -> Vec<String> {
    let mut notes = Vec::new();
    for member in &fleet.members {
        let summary = fleet.summary(member);
        let shown = awaited(member, &summary, options);
        let needs_note = |version: &(Gate, String, String)| {
            let (gate, ..) = version;
            matches!(gate.attention(), Attention::Requested | Attention::Needed)
                || shown.as_ref() != Some(version)
        };
        let unclear = member.status().and_then(Stuck::of).filter(|stuck| stuck.gated.is_none());
        let lines = newer(member, options).into_iter().filter(needs_note).map(|(.., line)| line);

        let target = &member.target.value;
        let namespace = target.namespace().unwrap_or_default();
        let name = target.name_any();
        let unstarted = unstarted(member, &summary)
            .map(|line| format!("{line}; run: kubectl release why {name} -n {namespace}"));

        notes.extend(
            lines
                .chain(unstarted)
                .chain(unclear.map(|stuck| stuck.line))
                .map(|line| format!("note: {namespace}/{name}: {line}")),
        );
    }
    notes
}

/// Returns all cells of a target's row, including the wide ones.
pub(super) fn row(fleet: &Fleet, member: &Member, options: &Options) -> Vec<Line> {
    let target = &member.target.value;
    let status = target.status.clone().unwrap_or_default();
    let summary = fleet.summary(member);
    let prefix = prefix_of(target, options.prefix.as_ref());
    let live = member.live();
    let awaited = awaited(member, &summary, options);

    let container =
        live.and_then(|live| live.followed(&status.containers, &prefix).into_iter().next());
    let running = container.map(|container| container.image.clone());
    let current = status.current.clone().unwrap_or_default();
    let version = container.map(LiveContainer::tag).or(current.tag);
    let running = running.or(current.image).unwrap_or_default();
    let wanted = match (&awaited, observed_update(member, &summary)) {
        (Some((gate, tag, _)), _) => {
            Line::new().with(Paint::Warn, format!("{}:{tag}", word(*gate)))
        }
        (None, Some(tag)) => format!("observe:{tag}").into(),
        (None, None) => status.wanted.clone().unwrap_or_default().tag.unwrap_or_default().into(),
    };
    let workload = match (live, &status.workload) {
        (Some(live), _) => live.resource.clone(),
        (None, Some(recorded)) => {
            crate::print::object::name(&recorded.api_version, &recorded.kind, &recorded.name)
        }
        (None, None) => String::new(),
    };
    let message = match awaited {
        Some((.., line)) if !summary.is_bad() => line,
        _ => summary.sentence(),
    };

    let is_read = matches!(member.live, Fact::Known(_));
    let or_unknown = |cell: Option<Line>| match cell {
        Some(cell) => cell,
        None if is_read => Line::new(),
        None => Line::from((Paint::Warn, UNKNOWN)),
    };
    vec![
        target.namespace().unwrap_or_default().into(),
        target.name_any().into(),
        Line::new().with(summary.icon().paint(), summary.word.clone()),
        short_as(&running, &version.unwrap_or_default()).into(),
        wanted,
        or_unknown(live.map(ready)),
        or_unknown(live.zip(container).map(|(live, container)| owner(live, container))),
        summary.since.map(|since| options.age(since)).unwrap_or_default().into(),
        workload.into(),
        status.containers.join(",").into(),
        current.digest.unwrap_or_default().into(),
        or_unknown(live.map(|live| {
            let release = live.annotations.get(crate::facts::helm::RELEASE_NAME);
            release.cloned().unwrap_or_default().into()
        })),
        or_unknown(member.chart.as_ref().map(|chart| match &chart.image {
            Ok(image) => tag(image).into(),
            Err(_) => Line::from((Paint::Warn, UNKNOWN)),
        })),
        message.into(),
    ]
}

fn ready(live: &Live) -> Line {
    if !live.has_replicas() {
        return "-".into();
    }
    let replicas = live.replicas;
    let text = format!("{}/{}", replicas.available, replicas.wanted);
    let paint = if replicas.available >= replicas.wanted { Paint::Plain } else { Paint::Warn };
    Line::new().with(paint, text)
}

/// Returns the OWNER cell: the operator if it owns the image, otherwise the first other owner.
fn owner(live: &Live, container: &LiveContainer) -> Line {
    let others = container.owners.iter().find(|owner| owner.manager() != live.operator);
    let shown = match (container.is_owned_by(&live.operator), others) {
        (true, _) => Some(live.operator.as_str()),
        (false, other) => other.map(Identity::manager),
    };
    match shown {
        Some(name) => Line::new().with(Paint::manager(name), name),
        None if live.has_owners => Line::from((Paint::Warn, "nobody")),
        None => Line::from((Paint::Warn, UNKNOWN)),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("status=Stalled", "Stalled", true)]
    #[case("status=stalled,Failed", "Failed", true)]
    #[case("status=observed", "Observed", true)]
    #[case("status==Stalled", "Ready", false)]
    #[case("status!=Ready", "Ready", false)]
    #[case("status!=Ready", "Stalled", true)]
    fn a_selector_shows_only_the_matching_statuses(
        #[case] selector: &str,
        #[case] word: &str,
        #[case] shown: bool,
    ) {
        let summary = Summary { word: word.to_owned(), ..Summary::unknown("") };
        assert_eq!(selector.parse::<StatusSelector>().unwrap().shows(&summary), shown);
    }

    #[rstest]
    fn a_selector_without_a_known_status_is_refused(
        #[values("Stalled", "phase=x", "status=", "status=a,,b")] text: &str,
    ) {
        text.parse::<StatusSelector>().unwrap_err();
    }
}
