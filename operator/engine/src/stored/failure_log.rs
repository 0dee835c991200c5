//! The annotation `failure-log` of a ReleaseTarget.
//!
//! A rollback deletes the pods of a failed version, and their logs with them. So Belay can keep the
//! last lines of one container. They may hold secrets, so only [`FailureLog`] has them. The
//! operator's caches and plans use [`LogRecord`], which says only what was read.

use std::fmt;

use belay_api::{
    Release,
    reasons::HealthyReason,
    release::{Activation, Verdict},
};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use serde::{Deserialize, Serialize};

use crate::{
    history::{activations, end_time, is_same, tag, verdict},
    support::text,
};

/// The most lines that are kept. Both limits fit a JVM's stack trace with its message.
pub const MAX_LINES: usize = 200;
/// The most bytes that are kept.
pub const MAX_BYTES: usize = 16 << 10;
/// The longest stored reason why there are no lines.
const MAX_PROBLEM: usize = 400;
/// The kubelet sends one of these in place of the log of a removed container, with status 200.
const LOG_IS_GONE: [&[u8]; 2] =
    [b"unable to retrieve container logs for ", b"failed to try resolving symlinks in path "];

/// Whose log is read, and on which occasion. Belay reads the log once for each.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogSubject {
    /// The tag of the Release.
    pub version: String,
    /// The ordinal of its run. It is absent for a workload's first rollout, which has no Release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordinal: Option<i64>,
    /// Set if the version may still become healthy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,
    /// For a provisional read of a container that does not crash: after how many seconds without
    /// readiness it was due.
    #[serde(rename = "unreadyFor", skip_serializing_if = "Option::is_none")]
    pub unready_for: Option<i64>,
}

/// The container whose log is read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSource {
    pub pod: String,
    pub container: String,
    /// Whether it is the log from before the last restart, as with `kubectl logs --previous`.
    pub previous: bool,
}

/// Asks the controller to read a log and to store its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogQuery {
    /// The UID of the ReleaseTarget that gets the annotation.
    pub target_uid: String,
    pub subject: LogSubject,
    /// The container, or why none has a log to read.
    pub source: Result<LogSource, String>,
    /// Whether lines of this run are stored already. Only other lines may replace them.
    pub has_earlier_lines: bool,
}

/// The annotation without its lines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogRecord {
    pub subject: LogSubject,
    /// When the log was read.
    pub time: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<LogSource>,
    /// Why there are no lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// The whole annotation.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct FailureLog {
    #[serde(flatten)]
    pub record: LogRecord,
    /// The bytes as the container wrote them. As in a Secret, base64 keeps them off the screen of
    /// somebody who runs `kubectl describe`.
    #[serde(default)]
    lines: ByteString,
}

/// What a plan knows about the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogFacts {
    pub stored: Option<LogRecord>,
    /// The last read that this process has ended, whether or not it has stored anything.
    pub attempted: Option<LogSubject>,
}

/// Whether a failure is still the last thing that has happened to a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureState {
    /// The workload still has the version that failed.
    InPlace,
    /// The workload has returned from it to an earlier version.
    Undone,
    /// The version has become healthy after all, or the target has moved on.
    Outdated,
}

impl FailureLog {
    /// Makes the annotation from the end of a log, or from the reason why it could not be read.
    /// Returns `None` if the stored annotation is more useful.
    pub fn new(query: &LogQuery, log: Result<&[u8], &str>, time: Timestamp) -> Option<Self> {
        let (lines, problem) = match log {
            Ok(log) if LOG_IS_GONE.iter().any(|error| log.starts_with(error)) => {
                (&[][..], Some("its node has deleted it"))
            }
            Ok(log) if log.trim_ascii().is_empty() => (&[][..], Some("the log is empty")),
            Ok(log) => (last_lines(log), None),
            Err(problem) => (&[][..], Some(problem)),
        };
        if problem.is_some() && query.has_earlier_lines {
            return None;
        }

        let record = LogRecord {
            subject: query.subject.clone(),
            time,
            source: query.source.clone().ok(),
            problem: problem.and_then(|problem| text::one_line(problem, MAX_PROBLEM)),
        };
        Some(Self { record, lines: ByteString(lines.to_vec()) })
    }

    /// Returns `None` if the annotation is damaged.
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// The lines as text. They may still have control characters.
    pub fn lines(&self) -> Vec<String> {
        // Somebody may have edited the annotation, so the limits apply again.
        let text = String::from_utf8_lossy(last_lines(&self.lines.0));
        text.lines().map(str::to_owned).collect()
    }
}

impl fmt::Debug for FailureLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FailureLog").field("record", &self.record).finish_non_exhaustive()
    }
}

/// The end of a log, within both limits. Only a last line that is too long by itself is cut.
fn last_lines(log: &[u8]) -> &[u8] {
    let log = log.trim_ascii_end();
    let lines = log.rsplit(|byte| *byte == b'\n').take(MAX_LINES);

    let mut with_line_ends = 0;
    for line in lines {
        if with_line_ends > 0 && with_line_ends + line.len() > MAX_BYTES {
            break;
        }
        with_line_ends += line.len() + 1;
    }
    let length = (with_line_ends - 1).min(MAX_BYTES);
    &log[log.len() - length..]
}

impl LogRecord {
    /// Reads the annotation and leaves its lines out. A damaged one gives an empty record, so that
    /// Belay can still delete it.
    pub fn parse(annotation: &str) -> Self {
        serde_json::from_str(annotation).unwrap_or_default()
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl LogSubject {
    pub fn for_run(release: &Release, run: &Activation) -> Self {
        Self { version: tag(release).to_owned(), ordinal: Some(run.ordinal), ..Self::default() }
    }

    pub fn is_same_run(&self, other: &Self) -> bool {
        self.version == other.version && self.ordinal == other.ordinal
    }

    /// Whether this read makes the `other` one needless.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let rank = |read: &Self| (!read.provisional, read.unready_for.unwrap_or(i64::MAX));
        self.is_same_run(other) && rank(self) >= rank(other)
    }

    /// What has become of the failure. Returns `None` if its run is not among the target's
    /// `releases`.
    pub fn state(&self, releases: &[&Release]) -> Option<FailureState> {
        let Some(ordinal) = self.ordinal else {
            let has_history = releases.iter().any(|release| !activations(release).is_empty());
            return Some(if has_history { FailureState::Outdated } else { FailureState::InPlace });
        };
        let release = releases.iter().find(|release| tag(release) == self.version)?;
        let run = activations(release).iter().find(|run| run.ordinal == ordinal)?;

        if self.provisional && verdict(run) == Some(Verdict::Healthy) {
            return Some(FailureState::Outdated);
        }
        let Some(ended) = end_time(run) else { return Some(FailureState::InPlace) };

        let has_moved_on = releases.iter().any(|other| {
            let is_earlier_version = !is_same(other, release)
                && activations(other)
                    .first()
                    .is_some_and(|first| first.start_time <= run.start_time);
            let mut later_runs = activations(other)
                .iter()
                .filter(|later| *later != run && later.start_time.0 >= ended);
            later_runs.any(|later| !is_earlier_version || !is_part_of_return(later))
        });
        Some(if has_moved_on { FailureState::Outdated } else { FailureState::Undone })
    }
}

/// Whether a run of an earlier version belongs to the return from a failure. That can take several
/// runs, if one fails, or if Helm's rollback starts a version which Belay replaces at once.
fn is_part_of_return(run: &Activation) -> bool {
    verdict(run) != Some(Verdict::Healthy) || run.end_time.is_none()
}

/// Whether a container has run in a rollout that failed for this reason, so that there is a log.
pub fn has_log(reason: HealthyReason) -> bool {
    use HealthyReason::{BakeFailed, BakeUnstable, CrashLoopBackOff, DeadlineExceeded};

    matches!(reason, CrashLoopBackOff | DeadlineExceeded | BakeFailed | BakeUnstable)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn keep(log: Result<&[u8], &str>, has_earlier_lines: bool) -> Option<FailureLog> {
        let source = LogSource { pod: "web-1".into(), container: "app".into(), previous: true };
        let query = LogQuery {
            target_uid: String::new(),
            subject: LogSubject::default(),
            source: Ok(source),
            has_earlier_lines,
        };
        let annotation = FailureLog::new(&query, log, Timestamp::UNIX_EPOCH)?.to_annotation();
        FailureLog::parse(&annotation)
    }

    fn numbers(range: std::ops::RangeInclusive<u32>) -> Vec<String> {
        range.map(|number| number.to_string()).collect()
    }

    #[rstest]
    #[case::short(b"one\n\ttwo\n".into(), vec!["one".into(), "\ttwo".into()])]
    #[case::windows(b"one\r\ntwo\r\n\r\n".into(), vec!["one".into(), "two".into()])]
    #[case::many(numbers(1..=230).join("\n").into(), numbers(31..=230))]
    #[case::long(vec!["x".repeat(1000); 20].join("\n").into(), vec!["x".repeat(1000); 16])]
    #[case::endless(format!("{}end", "x".repeat(99_999)).into(), vec![format!("{}end", "x".repeat(16_381))])]
    #[case::not_utf_8(b"a\xff\x00b".into(), vec!["a\u{fffd}\0b".into()])]
    fn the_end_of_a_log_is_kept(#[case] log: Vec<u8>, #[case] expected: Vec<String>) {
        let kept = keep(Ok(&log), false).unwrap();
        assert_eq!((kept.lines(), kept.record.problem), (expected, None));
    }

    #[rstest]
    #[case::empty(Ok(&b" \n"[..]), "the log is empty")]
    #[case::removed(
        Ok(&b"unable to retrieve container logs for containerd://1f"[..]),
        "its node has deleted it"
    )]
    #[case::file_removed(
        Ok(&b"failed to try resolving symlinks in path \"/var/log/pods/web/app/3.log\""[..]),
        "its node has deleted it"
    )]
    #[case::refused(Err("it is\nforbidden"), "it is forbidden")]
    fn a_log_without_lines_says_why_and_replaces_no_lines(
        #[case] log: Result<&[u8], &str>,
        #[case] problem: &str,
    ) {
        let kept = keep(log, false).unwrap();
        assert_eq!((kept.lines(), kept.record.problem.as_deref()), (Vec::new(), Some(problem)));
        assert_eq!(keep(log, true), None);
    }

    #[test]
    fn neither_the_record_nor_debugging_output_has_the_lines() {
        let kept = keep(Ok(b"hunter2"), false).unwrap();
        let record = LogRecord::parse(&kept.to_annotation());
        assert_eq!(record, kept.record);
        assert!(!record.to_annotation().contains("lines"));
        assert_eq!(format!("{kept:?}"), format!("FailureLog {{ record: {record:?}, .. }}"));
    }
}
