//! The list of all targets, in sections by how much they need a person.

use askama::Template;
use belay_api::{NamedValue as _, Release, reasons::TargetReadyReason, target::Gate};
use kube::ResourceExt as _;

use super::{
    Dashboard,
    html::{Moment, icon_of, tone},
    words,
};
use crate::{
    Error,
    facts::{
        history::HistoryEntry,
        obstacle::{GatedVersion, StuckRelease, is_block},
        snapshot::{Fact, Fleet, ListedTarget, NamespacedName, Outage},
        summary::TargetSummary,
    },
    print::Icon,
    read::fleet::Depth,
    verbs::{
        display::DisplayOptions,
        status::{
            backlog::{self, needs_person},
            refresh::Changes,
        },
    },
};

/// What the list is made from.
#[derive(Clone, Default)]
pub(super) struct OverviewData {
    pub(super) fleet: Fleet,
    /// The active Release of each target that a pipeline deploys.
    pipelines: Fact<Vec<Release>>,
    has_all_namespaces: bool,
}

impl OverviewData {
    /// Reads what has changed, or everything if that is not known.
    pub(super) async fn read(
        mut self,
        dashboard: &Dashboard,
        changes: Option<&Changes>,
    ) -> Result<Self, Error> {
        let cluster = &dashboard.cluster;
        let scope = dashboard.scope();
        let prefix = dashboard.global.annotation_prefix.as_ref();
        let changed = changes.and_then(Changes::known_targets);

        let selector = None;
        let fleet = &mut self.fleet;
        if let Some(changed) = changed {
            cluster.update_fleet(fleet, changed, selector, Depth::Target, prefix).await?;
        } else {
            *fleet = cluster.read_fleet(scope, selector, Depth::Target, prefix).await?;
        }
        if changed.is_none() || changes.is_some_and(|changes| changes.has_others) {
            let prefix = prefix.cloned().unwrap_or_default();
            self.pipelines = cluster.list_active_pipeline_releases(scope, &prefix).await.into();
        }

        // Read only the workloads that a row still needs, because they are large.
        let lacks_workload =
            |listed: &mut ListedTarget| listed.live.value().is_none() && needs_workload(listed);
        let mut with_workload: Vec<_> = fleet.targets.extract_if(.., lacks_workload).collect();
        cluster.read_workloads(scope, &mut with_workload, prefix).await;
        fleet.targets.append(&mut with_workload);

        cluster.check_operators(fleet).await;
        cluster.read_serving(fleet, prefix).await;
        Ok(Self { has_all_namespaces: scope.is_none(), ..self })
    }
}

/// Whether the row depends on the workload: on its pods, or on its `tag-pattern`.
fn needs_workload(listed: &ListedTarget) -> bool {
    let Some(status) = listed.status() else { return false };
    TargetSummary::from_status(Some(status)).is_first_rollout()
        || status.candidates.iter().any(|candidate| candidate.known_gate() == Some(Gate::Range))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Urgency {
    NeedsPerson,
    InProgress,
    Waiting,
    UpToDate,
}

impl Urgency {
    const ALL: [Self; 4] = [Self::NeedsPerson, Self::InProgress, Self::Waiting, Self::UpToDate];

    fn title(self) -> &'static str {
        match self {
            Self::NeedsPerson => "Needs a person",
            Self::InProgress => "In progress",
            Self::Waiting => "Held or waiting",
            Self::UpToDate => "Up to date",
        }
    }

    fn icon(self) -> Icon {
        match self {
            Self::NeedsPerson => Icon::Warn,
            Self::InProgress => Icon::Busy,
            Self::Waiting => Icon::Idle,
            Self::UpToDate => Icon::Good,
        }
    }

    fn tone(self) -> &'static str {
        tone(self.icon())
    }

    /// The badge of a row in this section. That is the target's own, unless its colour would
    /// contradict the section. The list knows more than the status, such as the workload's pods.
    fn badge(self, (icon, state): (Icon, String)) -> (Icon, String) {
        if icon == self.icon() || (icon == Icon::Bad && self == Self::NeedsPerson) {
            return (icon, state);
        }

        let state = match self {
            Self::NeedsPerson => words::NEEDS_ATTENTION,
            Self::InProgress => TargetReadyReason::Progressing.as_str(),
            Self::Waiting => words::WAITING,
            Self::UpToDate => TargetReadyReason::Ready.as_str(),
        };
        (self.icon(), state.to_owned())
    }
}

#[derive(Template)]
#[template(path = "overview.html")]
pub(super) struct Overview {
    sections: Vec<Section>,
    outages: Vec<Outage>,
    /// What could not be read.
    notices: Vec<String>,
    has_all_namespaces: bool,
}

impl askama::filters::HtmlSafe for Overview {}

struct Section {
    urgency: Urgency,
    rows: Vec<TargetRow>,
}

struct TargetRow {
    urgency: Urgency,
    target: NamespacedName,
    icon: Icon,
    state: String,
    version: String,
    /// The version that comes next.
    next: Option<String>,
    message: String,
    since: Option<Moment>,
}

impl Overview {
    pub(super) fn new(data: &OverviewData, options: &DisplayOptions) -> Self {
        let OverviewData { fleet, pipelines, has_all_namespaces, .. } = data;
        let workload_rows =
            fleet.targets.iter().map(|listed| TargetRow::new(data, listed, options));
        let pipeline_rows = pipelines
            .items()
            .iter()
            .map(|release| TargetRow::from_pipeline_release(release, options));
        let mut rows: Vec<_> = workload_rows.chain(pipeline_rows).collect();
        // Broken targets come first in their section. The rest are sorted by name.
        rows.sort_by_cached_key(|row| (row.icon != Icon::Bad, row.target.to_string()));

        let sections = Urgency::ALL.map(|urgency| Section {
            urgency,
            rows: rows.extract_if(.., |row| row.urgency == urgency).collect(),
        });

        let mut notices: Vec<_> = fleet.operators.notes_on_failed_reads().collect();
        if let Some(why) = pipelines.unknown_reason() {
            let why = why.describe();
            notices.push(format!("Targets that a pipeline deploys are unknown: {why}"));
        }
        if let Some(why) = fleet.targets.iter().find_map(workload_read_error) {
            notices.push(format!("Workloads are unknown: {why}"));
        }
        notices.extend(
            fleet.parse_errors.values().map(|why| format!("An object cannot be parsed: {why}")),
        );

        Self {
            sections: sections.into(),
            outages: fleet.operators.outages().cloned().collect(),
            notices,
            has_all_namespaces: *has_all_namespaces,
        }
    }

    fn is_empty(&self) -> bool {
        self.sections.iter().all(|section| section.rows.is_empty())
    }
}

fn workload_read_error(listed: &ListedTarget) -> Option<&str> {
    let why = listed.live.unknown_reason()?;
    if why.should_report() { Some(why.describe()) } else { None }
}

impl TargetRow {
    fn new(data: &OverviewData, listed: &ListedTarget, options: &DisplayOptions) -> Self {
        let summary = data.fleet.summary(listed);
        let status = listed.status();
        let target = &listed.target.value;
        let problem = backlog::describe_problem(listed, &summary);
        let newer = backlog::newer_versions(listed, options);
        // A blocked version asks nothing of a person. Either somebody wanted the block, or the
        // target's state already shows the failure.
        let actionable =
            newer.iter().find(|version| needs_person(version.gate) && !is_block(version.gate));

        // The team has chosen the range, so a version outside it does not wait for anything.
        let is_outside_range = !newer.is_empty()
            && newer.iter().all(|version| version.gate == Gate::Range)
            && status.and_then(StuckRelease::from_status).is_none();
        let is_behind = backlog::is_behind(listed, &summary, options) && !is_outside_range;

        let urgency = if problem.is_some() || actionable.is_some() {
            Urgency::NeedsPerson
        } else if summary.progressing.is_some() {
            Urgency::InProgress
        } else if !summary.is_ready() || is_behind {
            Urgency::Waiting
        } else {
            Urgency::UpToDate
        };

        let waiting =
            backlog::waiting_version(listed, &summary, options).filter(|_| !is_outside_range);
        // The message of `RolledBack` says only what runs. The blocked version says why.
        let is_rolled_back = summary.reason == Some(TargetReadyReason::RolledBack);
        let message = match (problem, actionable.or(waiting.as_ref())) {
            // The target's own problem comes first.
            (Some(problem), newer) if newer.is_none() || !is_rolled_back => {
                if backlog::has_bad_state(&summary) {
                    words::describe_state(&summary)
                } else {
                    problem
                }
            }
            // Otherwise the row explains the newer version, or else the target's state.
            (_, Some(GatedVersion { gate: Gate::Approval, tag, .. })) => {
                format!("{tag} waits for an approval")
            }
            (_, Some(GatedVersion { gate, tag, .. })) => {
                let why = status.map(|status| words::why_it_waits(status, tag, options.now));
                format!("{tag} {}: {}", words::describe_gate(Some(*gate)), why.unwrap_or_default())
            }
            (_, None) if urgency == Urgency::UpToDate => String::new(),
            (_, None) => words::describe_state(&summary),
        };

        let current = status.and_then(|status| status.current.clone()).unwrap_or_default();
        let version = match &listed.serving {
            Some(serving) => words::list_versions(serving),
            None if summary.is_unsettled()
                && status.is_some_and(|status| status.wanted.is_some()) =>
            {
                String::new()
            }
            None => current.tag.or(current.image).unwrap_or_default(),
        };
        let next = match waiting {
            Some(waiting) if is_block(waiting.gate) => None,
            Some(waiting) => Some(waiting.tag),
            None => status.and_then(|status| status.wanted.as_ref()?.tag.clone()),
        };

        let (icon, state) = urgency.badge(words::state(&summary, status));
        Self {
            urgency,
            target: NamespacedName::from_object(target),
            icon,
            next: next.filter(|next| *next != version),
            version,
            message: words::sentence(&message),
            since: summary.since.map(|since| Moment::new(since, options)),
            state,
        }
    }

    fn from_pipeline_release(release: &Release, options: &DisplayOptions) -> Self {
        let entry = HistoryEntry::without_rollbacks(release);
        // The history paints a failed Release as bad, and one that is under way as a warning.
        let (urgency, icon) = match icon_of(entry.paint()) {
            Icon::Bad => (Urgency::NeedsPerson, Icon::Bad),
            Icon::Warn => (Urgency::InProgress, Icon::Busy),
            _ => (Urgency::UpToDate, Icon::Good),
        };
        Self {
            urgency,
            target: NamespacedName {
                namespace: release.namespace().unwrap_or_default(),
                name: release.spec.config.target_name.clone(),
            },
            icon,
            state: entry.status,
            version: entry.tag,
            next: None,
            message: entry.note.unwrap_or_else(|| "A pipeline deploys this target.".to_owned()),
            since: entry.time.map(|when| Moment::new(when, options)),
        }
    }

    fn tone(&self) -> &'static str {
        tone(self.icon)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::{super::target_page::tests::options, *};
    use crate::facts::snapshot::Object;

    fn member(state: &str, gate: Option<&str>) -> ListedTarget {
        let condition = |kind: &str, reason: &str| {
            json!({
                "type": kind, "status": "True", "reason": reason, "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let rolling = [condition("Ready", "Progressing"), condition("Progressing", "Rolling")];
        let conditions = match state {
            "Progressing" => rolling.to_vec(),
            "Crashing" => [&rolling[..], &[condition("CrashLoop", "CrashLoop")]].concat(),
            _ => vec![condition("Ready", state)],
        };
        let candidates: Vec<_> =
            gate.iter().map(|gate| json!({ "tag": "v2", "gate": gate })).collect();
        let target = json!({
            "metadata": { "namespace": "shop", "name": "cart" },
            "status": {
                "conditions": conditions, "candidates": candidates, "current": { "tag": "v1" },
            },
        });
        let target = Object { value: serde_json::from_value(target).unwrap(), raw: Value::Null };
        ListedTarget { target, live: Fact::default(), declared_image: None, serving: None }
    }

    #[rstest]
    #[case("Stalled", None, Urgency::NeedsPerson, (Icon::Bad, "Stalled"))]
    #[case("RolledBack", Some("Blocked"), Urgency::NeedsPerson, (Icon::Bad, "Rolled back"))]
    #[case("Unknown", None, Urgency::NeedsPerson, (Icon::Warn, "Unknown"))]
    #[case("Ready", Some("Approval"), Urgency::NeedsPerson, (Icon::Warn, "Needs approval"))]
    #[case("Ready", Some("RegistryDenied"), Urgency::NeedsPerson, (Icon::Warn, "Needs attention"))]
    #[case("Crashing", None, Urgency::NeedsPerson, (Icon::Bad, "Crashing"))]
    #[case("Progressing", None, Urgency::InProgress, (Icon::Busy, "Progressing"))]
    #[case("Held", None, Urgency::Waiting, (Icon::Idle, "Held"))]
    #[case("Ready", Some("Window"), Urgency::Waiting, (Icon::Idle, "Waiting"))]
    #[case("Ready", Some("Blocked"), Urgency::Waiting, (Icon::Idle, "Waiting"))]
    #[case("Ready", Some("Lower"), Urgency::UpToDate, (Icon::Good, "Ready"))]
    #[case("Ready", Some("Range"), Urgency::UpToDate, (Icon::Good, "Ready"))]
    #[case("Held", Some("Range"), Urgency::Waiting, (Icon::Idle, "Held"))]
    fn state_and_gate_decide_the_section_and_the_badge_of_a_target(
        #[case] state: &str,
        #[case] gate: Option<&str>,
        #[case] expected: Urgency,
        #[case] badge: (Icon, &str),
    ) {
        let data = OverviewData {
            fleet: Fleet::default(),
            pipelines: Fact::Known(Vec::new()),
            has_all_namespaces: false,
        };

        let row = TargetRow::new(&data, &member(state, gate), &options());

        assert_eq!(row.urgency, expected);
        assert_eq!((row.icon, row.state.as_str()), badge);
        if gate == Some("Range") {
            assert!(!row.message.contains("v2") && row.next.is_none(), "{}", row.message);
        }
    }
}
