//! Finds the last lines of a failed version's log, or says why there are none.
//!
//! The lines may hold secrets, so only `why` and the dashboard use this module. They must not pass
//! for the cause of anything later, so a target that has another problem by now shows none.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, target::StalledReason};
use belay_engine::{
    advice::is_block,
    annotations::annotation,
    failure_log::{FailureLog, FailureState, LogSource, LogSubject, has_log},
    history::{has_failed, last_activation, reason, tag},
};
use jiff::Timestamp;

use super::{
    age,
    diagnosis::{CauseOrigin, Diagnosis, Severity},
    setup::operator_of,
};
use crate::{print::clean, read::Snapshot};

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
    pub fn find(
        snapshot: &Snapshot,
        prefix: &AnnotationPrefix,
        diagnosis: &Diagnosis,
        now: Timestamp,
    ) -> Option<Self> {
        let others = snapshot.members.iter().filter(|member| member.name != snapshot.name);
        let failures = std::iter::once(snapshot)
            .chain(others)
            .filter_map(|member| last_failure(member, prefix, diagnosis));
        // Among equals, the first one wins, which is the target's own.
        let Failure { member, subject, log } = failures.min_by_key(|failure| {
            let has_lines = failure.log.as_ref().is_some_and(|log| log.record.problem.is_none());
            (!has_lines, failure.subject.provisional)
        })?;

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
        let lines = log.lines().into_iter();
        Some(Self {
            heading: format!(
                "The log of {version} ended like this (pod {pod}, container {container}, {age} ago):"
            ),
            lines: lines.map(|line| clean::line(&line.replace('\t', TAB)).into_owned()).collect(),
        })
    }

    fn without_lines(heading: String) -> Self {
        Self { heading, lines: Vec::new() }
    }
}

/// Returns the failure of `member` that the diagnosis is about, with its log if one is stored.
fn last_failure<'s>(
    member: &'s Snapshot,
    prefix: &AnnotationPrefix,
    diagnosis: &Diagnosis,
) -> Option<Failure<'s>> {
    member.releases.value()?;
    let releases: Vec<_> = member.releases.values().collect();
    let is_shown = |subject: &LogSubject| match subject.state(&releases) {
        Some(FailureState::InPlace) => {
            subject.ordinal.is_some() || current_tag(member) == Some(&subject.version)
        }
        Some(FailureState::Undone) => !has_later_problem(diagnosis, &subject.version),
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

fn current_tag(snapshot: &Snapshot) -> Option<&String> {
    snapshot.status()?.current.as_ref()?.tag.as_ref()
}

fn failed_run_with_log(release: &Release) -> Option<LogSubject> {
    if !has_failed(release) || !reason(release, "Healthy").is_some_and(has_log) {
        return None;
    }
    let ordinal = Some(last_activation(release)?.ordinal);
    Some(LogSubject { version: tag(release).to_owned(), ordinal, provisional: false })
}

/// Whether something else has gone wrong since the target left the `failed` version.
fn has_later_problem(diagnosis: &Diagnosis, failed: &str) -> bool {
    if diagnosis.troubled_pod.is_some() {
        return true;
    }
    let Some(cause) = &diagnosis.cause else { return false };

    let follows_from_failure = match &cause.origin {
        CauseOrigin::Rollback => true,
        CauseOrigin::Candidate { tag, gate } => tag == failed && gate.is_some_and(is_block),
        CauseOrigin::Stall => cause.reason.parse() == Ok(StalledReason::BreakerOpen),
        _ => false,
    };
    cause.severity == Severity::Broken && !follows_from_failure
}

fn describe_missing_log(snapshot: &Snapshot, version: &str) -> String {
    // The user may not be allowed to read the operator's Deployment.
    if operator_of(snapshot).is_some_and(|operator| operator.has_option("failure-logs")) {
        return format!("No log of {version} was kept.");
    }
    format!(
        "No log of {version} was kept. To keep one next time, turn on failureLogs.enabled in \
         Belay's values."
    )
}
