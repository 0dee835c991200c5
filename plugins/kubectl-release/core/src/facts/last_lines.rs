//! Finds the last lines of a failed version's log, or says why there are none.
//!
//! The lines may hold secrets, so they are shown only to somebody who has asked for them.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use belay_engine::{
    annotations::annotation,
    history::{has_failed, last_activation, reason},
    stored::failure_log::{FailureLog, FailureState, LogSource, LogSubject, has_log},
};
use jiff::Timestamp;

use super::{age, setup::operator_of, snapshot::Snapshot, undone::find_release};
use crate::print::clean;

/// What a tab in a log becomes. Stack traces are often indented with tabs.
const TAB: &str = "    ";

/// What there is to show about the log of the last failure.
#[derive(Clone)]
pub struct LastLines {
    /// Says whose lines follow, or why there are none.
    pub heading: String,
    /// The lines, without control characters.
    pub lines: Vec<String>,
}

/// The failure of the target, or of another member of its group.
struct Failure<'s> {
    member: &'s Snapshot,
    subject: LogSubject,
    log: Option<FailureLog>,
}

impl LastLines {
    pub fn find(snapshot: &Snapshot, prefix: &AnnotationPrefix, now: Timestamp) -> Option<Self> {
        let others = snapshot.members.iter().filter(|member| member.name != snapshot.name);
        let failures = std::iter::once(snapshot)
            .chain(others)
            .filter_map(|member| last_failure(member, prefix));
        // Among equals, the first one wins, which is the target's own.
        let failure = failures.min_by_key(|failure| {
            let has_lines = failure.log.as_ref().is_some_and(|log| log.record.problem.is_none());
            (!has_lines, failure.subject.provisional)
        })?;
        Self::from_failure(failure, snapshot, now)
    }

    /// Like [`Self::find`], but only for the last run of one image in one member.
    pub(crate) fn find_for_image(
        member: &Snapshot,
        image_tag: &str,
        prefix: &AnnotationPrefix,
        now: Timestamp,
    ) -> Option<Self> {
        let release = find_release(member, image_tag)?;
        let wanted = LogSubject::for_run(release, last_activation(release)?);
        let failure =
            last_failure(member, prefix).filter(|failure| failure.subject.is_same_run(&wanted))?;
        Self::from_failure(failure, member, now)
    }

    fn from_failure(failure: Failure<'_>, snapshot: &Snapshot, now: Timestamp) -> Option<Self> {
        let Failure { member, subject, log } = failure;
        let version = if member.name == snapshot.name {
            subject.version
        } else {
            format!("{} in {}", subject.version, member.name)
        };
        let Some(log) = log else {
            return Some(Self::without_lines(describe_missing_log(snapshot, &version)));
        };
        if let Some(problem) = &log.record.problem {
            return Some(Self::without_lines(format!("No log of {version} was kept: {problem}")));
        }

        let LogSource { pod, container, .. } = log.record.source.as_ref()?;
        let age = age::format_between(log.record.time, now);
        // A container that was only unready when its log was read may still have been starting.
        let state =
            if log.record.subject.unready_for.is_some() { "so far" } else { "ended like this" };
        let lines = log.lines().into_iter();
        Some(Self {
            heading: format!(
                "The log of {version} {state} (pod {pod}, container {container}, {age} ago):"
            ),
            lines: lines.map(|line| plain_text(&line)).collect(),
        })
    }

    fn without_lines(heading: String) -> Self {
        Self { heading, lines: Vec::new() }
    }
}

/// Returns the last failure of `member`, with its log if one is stored.
fn last_failure<'s>(member: &'s Snapshot, prefix: &AnnotationPrefix) -> Option<Failure<'s>> {
    member.releases.value()?;
    let releases: Vec<_> = member.releases.values().collect();
    let is_shown = |subject: &LogSubject| match subject.state(&releases) {
        Some(FailureState::InPlace) => {
            subject.ordinal.is_some() || current_tag(member) == Some(&subject.version)
        }
        Some(FailureState::Undone) => true,
        Some(FailureState::Outdated) | None => false,
    };

    let stored = annotation(&member.target()?.metadata, prefix, AnnotationKey::FailureLog);
    if let Some(log) = stored.and_then(FailureLog::parse)
        && is_shown(&log.record.subject)
    {
        return Some(Failure { member, subject: log.record.subject.clone(), log: Some(log) });
    }

    let subject = releases.iter().copied().filter_map(failed_run_with_log).find(is_shown)?;
    Some(Failure { member, subject, log: None })
}

/// Removes colour codes, and makes any other control character harmless.
fn plain_text(line: &str) -> String {
    let without_colours = anstream::adapter::strip_str(line).to_string();
    clean::line(&without_colours.replace('\t', TAB)).into_owned()
}

fn current_tag(snapshot: &Snapshot) -> Option<&String> {
    snapshot.status()?.current.as_ref()?.tag.as_ref()
}

fn failed_run_with_log(release: &Release) -> Option<LogSubject> {
    if !has_failed(release) || !reason(release, "Healthy").is_some_and(has_log) {
        return None;
    }
    Some(LogSubject::for_run(release, last_activation(release)?))
}

fn describe_missing_log(snapshot: &Snapshot, version: &str) -> String {
    // The user may be allowed to read only the operator's Lease, or only its Deployment.
    let keeps_logs = match snapshot.lease.settings(snapshot.status()) {
        Ok(settings) => settings.failure_logs,
        Err(_) => operator_of(snapshot).is_some_and(|operator| operator.values.failure_logs),
    };
    if keeps_logs {
        return format!("No log of {version} was kept.");
    }
    format!(
        "No log of {version} was kept. To keep one next time, turn on failureLogs.enabled in \
         Belay's values."
    )
}
