//! The plan that `deploy` shows.

use std::collections::BTreeSet;

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    history::tag,
    plan::{
        Choice,
        forecast::{Forecast, Next},
    },
};

use super::args::DeployArgs;
use crate::{
    facts::plan::{Members, describe_start, running_version},
    print::plan::{Plan, Row, detail_row, row},
    verbs::target::{Target, candidates},
};

/// `choices` has one entry for each member, and the target's own comes first.
pub(super) fn build_plan(
    target: &Target,
    members: Members<'_>,
    choices: &[Choice],
    forecast: &Forecast,
    args: &DeployArgs,
) -> Plan {
    let mut rows = Vec::new();
    let Some(choice) = choices.first() else {
        return target.plan("Deploy", rows);
    };
    let version = &choice.candidate.tag;

    for (member, Choice { images, .. }) in members.all.iter().zip(choices) {
        if !images.is_empty() {
            rows.push(row(
                "updates",
                format!("{} from {} to {version}", member.name, running_version(member)),
            ));
            rows.extend(images.iter().map(|image| detail_row("image", image)));
        }
    }

    rows.extend(choice.counted.as_ref().map(|counted| row("counts as", counted)));
    rows.extend(distinct_rows("overrides", choices.iter().flat_map(|choice| &choice.passes_over)));
    rows.extend(distinct_rows("although", choices.iter().flat_map(|choice| &choice.needs_force)));
    rows.extend(describe_unfinished_request(members).map(|earlier| row("replaces", earlier)));
    if args.hold {
        rows.extend(target.describe_hold().map(|hold| row("replaces", hold)));
    }
    rows.extend(target.rows_about_jobs(version, members.now));

    // A request for the running tag only corrects its record.
    let starts = if choices.iter().all(|choice| choice.images.is_empty()) {
        "now".to_owned()
    } else {
        describe_requested_start(forecast, version)
    };
    let rolls_back =
        target.annotation(AnnotationKey::OnFailure).is_none_or(|action| action == "rollback");
    let is_cron_job = |member| members.live(member).is_some_and(|live| !live.has_replicas());
    let on_failure = if members.all.iter().all(is_cron_job) {
        "it stays in place: no pod tries it before the next Job, and Belay does not watch Jobs"
    } else if rolls_back {
        "Belay rolls back"
    } else {
        "it stays in place, because of the setting on-failure"
    };
    rows.extend([
        row("starts", starts),
        row("if it fails", on_failure),
        row("afterwards", describe_afterwards(choice, args)),
    ]);
    rows.extend(choice.above_range.as_ref().map(|warning| row("warning", warning)));
    target.plan("Deploy", rows)
}

fn describe_requested_start(forecast: &Forecast, version: &str) -> String {
    let start = describe_start(forecast, version);
    let waits = match forecast.next {
        Next::Update(_) => !forecast.delays.is_empty(),
        Next::Unknown(_) => false,
        _ => true,
    };
    if waits { format!("{start}; the request expires after an hour") } else { start }
}

/// Says so if nothing shows that the version exists. Only the operator asks the registry.
pub(super) fn warning_of_unseen_version(target: &Target, choice: &Choice) -> Option<Row> {
    let version = &choice.candidate.tag;
    let is_seen = candidates(&target.snapshot).any(|candidate| *version == candidate.tag)
        || target.snapshot.releases.values().any(|release| *version == tag(release));
    let warning =
        format!("Belay has not seen {version}, and deploys nothing unless the registry has it");
    (!is_seen).then(|| row("warning", warning))
}

fn distinct_rows<'t>(label: &str, texts: impl Iterator<Item = &'t String>) -> Vec<Row> {
    let mut seen = BTreeSet::new();
    texts.filter(|text| seen.insert(*text)).map(|text| row(label, text)).collect()
}

fn describe_unfinished_request(members: Members<'_>) -> Option<String> {
    let foresight = members.foresight();
    members.all.iter().find_map(|member| {
        let earlier = members.request_on(member)?;
        let is_open = foresight.why_closed(member, &earlier.id).is_none();
        is_open.then(|| format!("the unfinished request of {} for {}", earlier.by, earlier.tag))
    })
}

fn describe_afterwards(choice: &Choice, args: &DeployArgs) -> String {
    let name = &args.name;
    match (&choice.successor, choice.is_held) {
        _ if args.hold => format!("{name} is held until somebody resumes it"),
        (Some(next), true) => {
            format!("the hold or freeze stays; when it ends, {next} replaces this version")
        }
        (None, true) => "the hold or freeze stays".to_owned(),
        (Some(next), false) if choice.needs_hold_against().is_none() => {
            format!("{next} replaces this version")
        }
        (Some(next), false) => format!("{name} is held, because {next} would replace this version"),
        (None, false) if !choice.is_followed_by_releases => {
            format!("{name} stays on this version until somebody deploys another")
        }
        (None, false) => "Belay follows new versions as usual".to_owned(),
    }
}
