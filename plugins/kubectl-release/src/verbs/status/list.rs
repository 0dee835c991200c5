//! The table of targets, one row each.

use belay_api::target::{Attention, TargetStatus};
use belay_ownership::Identity;
use kube::ResourceExt as _;

use super::view::Options;
use crate::{
    Error,
    facts::{
        live::{Live, LiveContainer, short_as},
        obstacle::{Stuck, waiting},
        summary::Summary,
    },
    print::{Line, Paint, Table},
    read::{
        Fact,
        fleet::{Fleet, Member, prefix_of},
    },
};

const COLUMNS: &[&str] =
    &["NAMESPACE", "NAME", "STATUS", "IMAGE", "WANTED", "READY", "OWNER", "SINCE"];
const WIDE_COLUMNS: &[&str] = &["TARGET", "CONTAINER", "DIGEST", "HELM-RELEASE", "MESSAGE"];

/// Marks a value that could not be read. The reason goes to standard error.
const UNKNOWN: &str = "?";

/// The value of `--status-selector`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StatusSelector {
    words: Vec<String>,
    is_excluding: bool,
}

impl StatusSelector {
    /// Parses `status=A,B` or `status!=A`.
    pub(super) fn parse(text: &str) -> Result<Self, Error> {
        let wrong = || {
            Error::usage(format!(
                "--status-selector {text:?}: expected status=WORD or status!=WORD"
            ))
        };
        let (is_excluding, words) = match text.split_once("!=") {
            Some(("status", words)) => (true, words),
            Some(_) => return Err(wrong()),
            None => match text.split_once('=') {
                Some(("status", words)) => (false, words.trim_start_matches('=')),
                _ => return Err(wrong()),
            },
        };
        let words: Vec<String> =
            words.split(',').map(|word| word.trim().to_ascii_lowercase()).collect();
        if words.iter().any(String::is_empty) {
            return Err(wrong());
        }
        Ok(Self { words, is_excluding })
    }

    pub(super) fn shows(&self, word: &str) -> bool {
        self.words.contains(&word.to_ascii_lowercase()) != self.is_excluding
    }
}

/// Keeps the members that the selector shows.
pub(super) fn select(fleet: &mut Fleet, selector: Option<&StatusSelector>) {
    let mut members = std::mem::take(&mut fleet.members);
    members.retain(|member| selector.is_none_or(|it| it.shows(&fleet.summary(member).word)));
    fleet.members = members;
}

/// Builds the table. `with_namespace` adds the column for `-A`.
pub(super) fn table(fleet: &Fleet, with_namespace: bool, options: &Options) -> Table {
    let skip = usize::from(!with_namespace);
    let wide = if options.wide { WIDE_COLUMNS } else { &[] };
    let mut table = Table::of(&[&COLUMNS[skip..], wide].concat());
    for member in &fleet.members {
        table.row(row(fleet, member, options).into_iter().skip(skip));
    }
    table
}

/// The versions that wait for a person, each with its line.
fn requests(status: &TargetStatus) -> impl Iterator<Item = (&str, String)> {
    let requests = waiting(status).filter(|(gate, ..)| gate.attention() == Attention::Requested);
    requests.map(|(_, tag, line)| (tag, line))
}

/// Returns a note for each newer release that is stuck or waits for a person.
pub(super) fn stuck(fleet: &Fleet) -> impl Iterator<Item = String> {
    let targets = fleet.members.iter().map(|member| &member.target.value);
    targets.filter_map(|target| Some((target, target.status.as_ref()?))).flat_map(
        |(target, status)| {
            let lines =
                requests(status).map(|(_, line)| line).chain(Stuck::of(status).map(|it| it.line));
            let (namespace, name) = (target.namespace().unwrap_or_default(), target.name_any());
            lines.map(move |line| format!("note: {namespace}/{name}: {line}"))
        },
    )
}

/// Returns all cells of a target's row, including the wide ones.
pub(super) fn row(fleet: &Fleet, member: &Member, options: &Options) -> Vec<Line> {
    let target = &member.target.value;
    let status = target.status.clone().unwrap_or_default();
    let summary = fleet.summary(member);
    let prefix = prefix_of(target, options.prefix.as_ref());
    let live = member.live.value().and_then(Option::as_ref);
    let container =
        live.and_then(|live| live.followed(&status.containers, &prefix).into_iter().next());
    let running = container.map(|container| container.image.clone());
    let current = status.current.clone().unwrap_or_default();
    let version = container.map(LiveContainer::tag).or(current.tag);
    let running = running.or(current.image).unwrap_or_default();
    let wanted = status.wanted.clone().unwrap_or_default();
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
        match requests(&status).next() {
            Some((tag, _)) if summary.progressing.is_none() => {
                Line::new().with(Paint::Warn, format!("approve:{tag}"))
            }
            _ => wanted.tag.unwrap_or_default().into(),
        },
        or_unknown(live.map(ready)),
        or_unknown(live.zip(container).map(|(live, container)| owner(live, container))),
        summary.since.map(|since| options.age(since)).unwrap_or_default().into(),
        live.map(|live| live.resource.clone())
            .or_else(|| {
                let recorded = status.workload.as_ref()?;
                Some(crate::print::object::name(
                    &recorded.api_version,
                    &recorded.kind,
                    &recorded.name,
                ))
            })
            .unwrap_or_default()
            .into(),
        status.containers.join(",").into(),
        current.digest.unwrap_or_default().into(),
        or_unknown(live.map(|live| {
            let release = live.annotations.get(crate::facts::helm::RELEASE_NAME);
            release.cloned().unwrap_or_default().into()
        })),
        message(&summary).into(),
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

pub(super) fn message(summary: &Summary) -> String {
    match (&summary.stalled, &summary.progressing) {
        (Some(cause), _) => cause.sentence(),
        (None, Some(cause)) => cause.sentence(),
        (None, None) => summary.message.clone(),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("status=Stalled", "Stalled", true)]
    #[case("status=stalled,Failed", "Failed", true)]
    #[case("status==Stalled", "Ready", false)]
    #[case("status!=Ready", "Ready", false)]
    #[case("status!=Ready", "Stalled", true)]
    fn statuses_are_selected(#[case] selector: &str, #[case] word: &str, #[case] shown: bool) {
        assert_eq!(StatusSelector::parse(selector).unwrap().shows(word), shown);
    }

    #[rstest]
    fn others_are_refused(#[values("Stalled", "phase=x", "status=", "status=a,,b")] text: &str) {
        StatusSelector::parse(text).unwrap_err();
    }
}
