//! Decisions about a field of any object, and the formatting of its values.

use belay_ownership::FieldPath;
use serde_json::Value;

use super::replicas;
use crate::{
    helm::{chart_value::ChartValue, history::UnknownPrevious},
    image::one_line,
    object::{ObjectName, is_secret},
    problem::{AcceptReason, FieldHarm, FieldWay, Harm, Problem, Purpose, Way},
    settings::{Mode, Settings, owners::KeepField},
};

/// Values are truncated to this many characters in the report.
const MAX_SHOWN_CHARS: usize = 120;

/// How many characters are shown before the first difference of two long values.
const LEAD_CHARS: usize = 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldDecision {
    /// Write the live value, even if the manifest lacks the field.
    Preserve,
    /// Remove the field from the manifest.
    Strip,
    /// Leave the manifest unchanged.
    Pass,
    /// Fail the run.
    Fail,
}

impl FieldDecision {
    /// Whether the live value is kept.
    pub fn keeps(self) -> bool {
        matches!(self, Self::Preserve | Self::Strip)
    }
}

impl Settings {
    /// Chooses how to keep a field that another manager owns, and that therefore survives a strip.
    pub(crate) fn how_to_keep(&self) -> FieldDecision {
        if self.may_strip() && self.mode != Mode::Preserve {
            FieldDecision::Strip
        } else {
            FieldDecision::Preserve
        }
    }
}

/// Why a read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub enum FetchError {
    /// RBAC denied it. The message names the missing permission.
    Forbidden(String),
    Failed(String),
}

/// A decision and its inputs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldVerdict {
    pub decision: FieldDecision,
    /// The field's path in the manifest.
    pub path: FieldPath,
    /// The container's name, if the field is the image of a hook or Job.
    pub container: Option<String>,
    /// The value in the manifest, or null.
    pub chart: Value,
    /// The value to keep, or null if it is unknown.
    pub live: Value,
    /// Who set the live value, or why it is not kept.
    pub reason: String,
    /// Records the chart's value for the next upgrade.
    pub chart_value: Option<ChartValue>,
    /// Why the run fails, or what a person should know about the decision.
    pub harm: Option<FieldHarm>,
    /// Whether KEDA scales the workload, and so starts it from 0 replicas when there is work.
    pub has_keda: bool,
}

impl FieldVerdict {
    pub(crate) fn new(
        decision: FieldDecision,
        path: FieldPath,
        chart: Value,
        live: Value,
        reason: String,
    ) -> Self {
        Self {
            decision,
            path,
            container: None,
            chart,
            live,
            reason,
            chart_value: None,
            harm: None,
            has_keda: false,
        }
    }

    /// Formats the line in the report, such as `preserve Deployment shop/web .spec.replicas 2 -> 5
    /// (HorizontalPodAutoscaler web)`.
    pub fn to_sentence(&self, object: ObjectName<'_>) -> String {
        let verb = match self.decision {
            FieldDecision::Preserve => "preserve",
            FieldDecision::Strip => "strip",
            FieldDecision::Pass => "pass",
            FieldDecision::Fail => "fail",
        };
        let field = self.container.clone().unwrap_or_else(|| self.path.to_string());
        let values = if self.decision.keeps() {
            format_values(object.kind, [&self.chart, &self.live]).join(" -> ")
        } else {
            shorten(&format_value(object.kind, &self.chart), 0)
        };

        one_line(&format!("{verb} {object} {field} {values} ({})", self.reason))
    }

    /// Why the run fails, if that is the decision, and otherwise the warnings and hints.
    pub fn problems(&self, object: ObjectName<'_>) -> Vec<Problem> {
        // An HPA never starts a workload that has 0 replicas, so a person must. There is no need if
        // KEDA will start it, or if the chart wants it stopped too.
        let stays_stopped = self.decision.keeps()
            && self.path == replicas::path()
            && self.live == 0
            && !self.has_keda
            && self.chart != 0;

        let harms =
            self.harm.clone().into_iter().chain(stays_stopped.then_some(FieldHarm::StaysStopped));
        let problems = harms.map(|harm| {
            // The operator's updates cause this one, so `--strict` must not refuse it.
            let is_harmful = !matches!(harm, FieldHarm::JobStaysOld { .. });
            let ways = self.find_ways(&harm, object);
            Problem { is_harmful, ..Problem::new(object, Harm::Field(harm), ways) }
        });
        problems.collect()
    }

    fn find_ways(&self, harm: &FieldHarm, object: ObjectName<'_>) -> Vec<Way> {
        let namespace = object.namespace.to_owned();
        let resource = object.for_kubectl();
        let keep = |path, why: &UnknownPrevious, is_once| {
            let field = KeepField::new(object.kind, object.name, path);
            FieldWay::Keep { field, why: why.clone(), is_once }
        };

        let ways = match harm {
            FieldHarm::StaysStopped | FieldHarm::StoppedByFailedRevision => {
                // If the chart sets no count, Kubernetes' default is 1.
                let count = self.chart.as_i64().unwrap_or(1);
                vec![FieldWay::Start { count, namespace, workloads: [resource].into() }]
            }
            FieldHarm::NotStopped { why } => {
                vec![FieldWay::Stop { why: why.clone(), namespace, workload: resource }]
            }
            FieldHarm::JobStays { .. } | FieldHarm::JobStaysOld { .. } => {
                vec![FieldWay::DeleteJobs { namespace, jobs: [resource].into() }]
            }
            FieldHarm::JobNamedAfterVersion { running_image, .. } => {
                let images = [running_image.clone()].into();
                let needs_names = false;
                return vec![
                    Way::NameRunningVersion { purpose: Purpose::Keep, images, saved_from: None },
                    Way::accept_image(AcceptReason::Run, object.name, needs_names),
                ];
            }
            FieldHarm::KeptInDoubt { path, why } => {
                let is_once = true;
                vec![keep(path, why, is_once), FieldWay::SetChartValue]
            }
            FieldHarm::ResetInDoubt { path, why, .. } => {
                let is_once = false;
                vec![keep(path, why, is_once)]
            }
            FieldHarm::UnlocatedConflict { .. } => vec![FieldWay::TakeOutOfChart],
            FieldHarm::NotText { .. } => vec![FieldWay::RenderUnderData],
            FieldHarm::CountReset { cause, .. }
            | FieldHarm::JobNotUpdated { cause, .. }
            | FieldHarm::UnknownAutoscalers { cause }
            | FieldHarm::UnknownJob { cause } => return vec![Way::correct(cause)],
            _ => Vec::new(),
        };
        ways.into_iter().map(Way::Field).collect()
    }
}

/// Formats two values of a field, hiding them if `kind` is Secret. Long ones start shortly before
/// their first difference.
pub fn format_values(kind: &str, values: [&Value; 2]) -> [String; 2] {
    let [left, right] = values.map(|value| format_value(kind, value));
    let is_long = |text: &str| text.chars().count() > MAX_SHOWN_CHARS;

    let mut skip = 0;
    if left != right && (is_long(&left) || is_long(&right)) {
        let pairs = left.chars().zip(right.chars());
        let common_chars = pairs.take_while(|(left, right)| left == right).count();
        skip = common_chars.saturating_sub(LEAD_CHARS);
    }
    [shorten(&left, skip), shorten(&right, skip)]
}

fn format_value(kind: &str, value: &Value) -> String {
    match value {
        Value::Null => "(none)".to_owned(),
        _ if is_secret(kind) => "(hidden)".to_owned(),
        Value::String(text) if !text.is_empty() && !text.contains(char::is_whitespace) => {
            text.clone()
        }
        other => other.to_string(),
    }
}

/// Skips some characters and shows a limited number of the rest. Dots mark what is cut off.
fn shorten(text: &str, skip: usize) -> String {
    let mut rest = text.chars().skip(skip);
    let part: String = rest.by_ref().take(MAX_SHOWN_CHARS).collect();
    let before = if skip > 0 { "..." } else { "" };
    let after = if rest.next().is_some() { "..." } else { "" };
    format!("{before}{part}{after}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_shown_where_they_differ() {
        let [left, right] =
            ["1", "2"].map(|digit| Value::from(format!("{0}{digit}{0}", "é".repeat(200))));
        let expected =
            ["1", "2"].map(|digit| format!("...{}{digit}{}...", "é".repeat(30), "é".repeat(89)));
        assert_eq!(format_values("ConfigMap", [&left, &right]), expected);
        assert_eq!(format_values("Secret", [&left, &right]), ["(hidden)"; 2]);
        assert_eq!(format_values("ConfigMap", [&"a".into(), &Value::Null]), ["a", "(none)"]);
    }
}
