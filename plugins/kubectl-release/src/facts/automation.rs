//! The rows about a target's analysis and rollback policies.

use belay_api::{
    AutomatedRollbackPolicy, Release,
    conditions::{ANALYSIS_PASSED, ANALYSIS_STARTED, find},
    reasons::{AnalysisStartedReason, AutomatedReason, HealthyReason, RollbackBlockedReason},
};
use belay_engine::history::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;

use super::explanation::{Explanation, explain};
use crate::{print::Icon, read::Snapshot};

/// One labelled line about a target.
#[derive(Debug, Clone)]
pub struct Row {
    pub label: &'static str,
    pub icon: Icon,
    pub text: String,
    /// Supplies the suggested next steps.
    pub explanation: Option<Explanation>,
}

impl Row {
    pub(super) fn of(
        label: &'static str,
        icon: Icon,
        condition: &Condition,
        explanation: Option<Explanation>,
    ) -> Self {
        let message = match explanation {
            Some(explanation) if condition.message.is_empty() => explanation.why(),
            _ => condition.message.clone(),
        };
        let text = format!("{}: {message}", condition.reason);
        Self { label, icon, text, explanation }
    }

    /// Puts the name of the object that the row describes before its text.
    pub(super) fn about(self, name: &str) -> Self {
        Self { text: format!("{name} {}", self.text), ..self }
    }
}

/// Returns the Release whose condition `Active` is true.
pub fn active(snapshot: &Snapshot) -> Option<&Release> {
    snapshot
        .releases
        .values()
        .find(|release| condition(release, "Active").is_some_and(|active| active.status == "True"))
}

/// Returns the rows about analysis and policies. A target without either has none.
pub fn rows(snapshot: &Snapshot) -> Vec<Row> {
    let mut rows = Vec::new();
    if let Some(release) = active(snapshot) {
        rows.extend(analysis_not_started(release));
        rows.extend(analysis_result(release));
    }
    for policy in snapshot.policies.values() {
        rows.push(policy_row(policy).about(&policy.name_any()));
    }
    rows
}

fn analysis_not_started(release: &Release) -> Option<Row> {
    let started = condition(release, ANALYSIS_STARTED)?;
    if started.reason.parse() == Ok(AnalysisStartedReason::Started) {
        return None;
    }

    let explanation = explain::<AnalysisStartedReason>(&started.reason);
    Some(Row::of("Analysis", Icon::Warn, started, explanation))
}

fn analysis_result(release: &Release) -> Option<Row> {
    let passed = condition(release, ANALYSIS_PASSED)?;
    let (icon, text) = match passed.reason.parse() {
        Ok(HealthyReason::AnalysisMissing) => return None,
        Ok(HealthyReason::AnalysisSuccessful) => (Icon::Good, "all runs succeeded"),
        Ok(HealthyReason::AnalysisInProgress) => (Icon::Busy, passed.message.as_str()),
        Ok(HealthyReason::AnalysisFailed) => (Icon::Bad, passed.message.as_str()),
        _ => (Icon::Warn, passed.message.as_str()),
    };

    let explanation = explain::<HealthyReason>(&passed.reason);
    Some(Row { label: "Analysis", icon, text: text.to_owned(), explanation })
}

fn policy_row(policy: &AutomatedRollbackPolicy) -> Row {
    let label = "Policy";
    let trigger = &policy.spec.trigger;
    let condition = |kind| find(&policy.status.as_ref()?.conditions, kind);

    let (icon, text) = match (condition("Automated"), condition("RollbackBlocked")) {
        (_, Some(blocked)) if blocked.status == "True" => {
            return Row::of(
                label,
                Icon::Bad,
                blocked,
                explain::<RollbackBlockedReason>(&blocked.reason),
            );
        }
        (Some(automated), _) if automated.status != "True" => {
            return Row::of(
                label,
                Icon::Warn,
                automated,
                explain::<AutomatedReason>(&automated.reason),
            );
        }
        (Some(automated), _) if !automated.message.is_empty() => {
            (Icon::Warn, format!("may not be able to roll back: {}", automated.message))
        }
        (Some(_), _) => (
            Icon::Good,
            format!("rolls back on {}={}", trigger.condition_type, trigger.condition_status),
        ),
        (None, _) => (Icon::Warn, "has not been seen by an operator".to_owned()),
    };
    Row { label, icon, text, explanation: None }
}
