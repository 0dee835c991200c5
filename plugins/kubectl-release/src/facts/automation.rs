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
        let why = explanation.filter(|_| condition.message.is_empty()).map(Explanation::why);
        let text = format!("{}: {}", condition.reason, why.as_ref().unwrap_or(&condition.message));
        Self { label, icon, text, explanation }
    }

    pub(super) fn about(self, name: &str) -> Self {
        Self { text: format!("{name} {}", self.text), ..self }
    }
}

pub fn active(snapshot: &Snapshot) -> Option<&Release> {
    snapshot
        .releases
        .values()
        .find(|one| condition(one, "Active").is_some_and(|active| active.status == "True"))
}

/// Returns the rows about analysis and policies. A target without either has none.
pub fn rows(snapshot: &Snapshot) -> Vec<Row> {
    let of_active = |kind| condition(active(snapshot)?, kind);
    let started = of_active(ANALYSIS_STARTED)
        .filter(|one| one.reason.parse() != Ok(AnalysisStartedReason::Started));
    let started = started.map(|one| {
        Row::of("Analysis", Icon::Warn, one, explain::<AnalysisStartedReason>(&one.reason))
    });
    let passed = of_active(ANALYSIS_PASSED).and_then(|one| {
        let (icon, text) = match one.reason.parse() {
            Ok(HealthyReason::AnalysisMissing) => return None,
            Ok(HealthyReason::AnalysisSuccessful) => (Icon::Good, "all runs succeeded"),
            Ok(HealthyReason::AnalysisInProgress) => (Icon::Busy, &*one.message),
            Ok(HealthyReason::AnalysisFailed) => (Icon::Bad, &*one.message),
            _ => (Icon::Warn, &*one.message),
        };
        Some(Row {
            label: "Analysis",
            icon,
            text: text.to_owned(),
            explanation: explain::<HealthyReason>(&one.reason),
        })
    });
    let policies = snapshot.policies.values().map(|one| policy(one).about(&one.name_any()));
    started.into_iter().chain(passed).chain(policies).collect()
}

fn policy(policy: &AutomatedRollbackPolicy) -> Row {
    let (label, trigger) = ("Policy", &policy.spec.trigger);
    let condition = |kind| find(&policy.status.as_ref()?.conditions, kind);
    let (icon, text) = match (condition("Automated"), condition("RollbackBlocked")) {
        (_, Some(one)) if one.status == "True" => {
            return Row::of(label, Icon::Bad, one, explain::<RollbackBlockedReason>(&one.reason));
        }
        (Some(one), _) if one.status != "True" => {
            return Row::of(label, Icon::Warn, one, explain::<AutomatedReason>(&one.reason));
        }
        (Some(one), _) if !one.message.is_empty() => {
            (Icon::Warn, format!("may not be able to roll back: {}", one.message))
        }
        (Some(_), _) => (
            Icon::Good,
            format!("rolls back on {}={}", trigger.condition_type, trigger.condition_status),
        ),
        (None, _) => (Icon::Warn, "has not been seen by an operator".to_owned()),
    };
    Row { label, icon, text, explanation: None }
}
