//! Turns the results of AnalysisRuns into conditions.
//!
//! Several runs may count towards one condition, and the worst result decides. Argo Rollouts
//! deletes old runs, so a result that is stored stays even when its run is gone.
//!
//! A *check* is Belay's stored record of one analysis template that applies to an activation. It
//! names the template's AnalysisRun, or says why the template was skipped.

use belay_api::{
    Release,
    conditions::{ANALYSIS_PASSED, ANALYSIS_STARTED, ConditionStatus, ReleaseState},
    reasons::{HealthyReason, ReleaseReadyReason, RollbackRequiredReason},
    release::ReleaseStatus,
    target::EventReason,
};

use super::{Deployer, analysis_started, has_reason};
use crate::{
    analysis::{AnalysisFacts, AnalysisRunFacts, RunResult},
    history::{History, condition, last_activation, tag},
    plan::{
        Step,
        common::objects::{put_condition, update_release},
        findings::Findings,
    },
    stored::checks::{CheckState, Checks, TemplateCheck},
};

/// Whether a template counts towards a condition. Every template counts towards `AnalysisPassed`.
/// Its labels `health` and `rollback` say whether it counts towards the other two.
fn counts_towards(condition_type: &str, affects_health: bool, affects_rollback: bool) -> bool {
    condition_type == ANALYSIS_PASSED
        || (condition_type == "Healthy" && affects_health)
        || (condition_type == "RollbackRequired" && affects_rollback)
}

impl History<'_> {
    /// Stores the results of runs, also on Releases that are no longer active.
    pub(crate) fn record_analysis(
        &self,
        facts: &AnalysisFacts,
        deployer: Deployer<'_>,
        findings: &mut Findings,
    ) -> Option<Step> {
        self.releases
            .iter()
            .find_map(|release| self.record_results(release, facts, deployer, findings))
    }

    fn record_results(
        &self,
        release: &Release,
        facts: &AnalysisFacts,
        deployer: Deployer<'_>,
        findings: &mut Findings,
    ) -> Option<Step> {
        let uid = release.metadata.uid.as_ref()?;
        let ordinal = last_activation(release)?.ordinal;
        let runs: Vec<_> = facts
            .runs
            .iter()
            .filter(|run| run.release_uid == *uid && run.ordinal == ordinal)
            .collect();
        let checks = self.checks(release);
        if runs.is_empty() && checks.is_none() && !analysis_started(release) {
            return None;
        }

        let passed = combine(release, ANALYSIS_PASSED, checks.as_ref(), &runs);
        // Where Belay has judged the rollout, only a failed analysis overrides its verdict.
        let may_write =
            |result: &CombinedResult| deployer == Deployer::Pipeline || result.has_failed();
        let health = combine(release, "Healthy", checks.as_ref(), &runs).filter(may_write);
        let rollback =
            combine(release, "RollbackRequired", checks.as_ref(), &runs).filter(may_write);

        let results = ConditionResults { passed, health, rollback };
        update_release(release, |status| self.put_results(release, &results, status, findings))
    }

    /// Writes the results into the conditions of a Release, and reports a failure.
    fn put_results(
        &self,
        release: &Release,
        ConditionResults { passed, health, rollback }: &ConditionResults,
        status: &mut ReleaseStatus,
        findings: &mut Findings,
    ) {
        if let Some(passed) = passed {
            let (state, reason) = passed.health_condition();
            self.put_typed_condition(status, ANALYSIS_PASSED, state, reason, &passed.message);
        }
        if let Some(health) = health {
            let (state, reason) = health.health_condition();
            self.put_typed_condition(status, "Healthy", state, reason, &health.message);
        }
        if let Some(rollback) = rollback {
            let (state, reason) = rollback.rollback_condition();
            self.put_typed_condition(status, "RollbackRequired", state, reason, &rollback.message);
        }

        if let Some(failed) = health.iter().chain(rollback).find(|result| result.has_failed()) {
            let message = &failed.message;
            let ready = ReleaseState::from(ReleaseReadyReason::Failed);
            put_condition(&mut status.conditions, ready, ConditionStatus::False, message, self.now);
            findings.add_event(EventReason::Failed, format!("{} failed: {message}", tag(release)));
        }
    }

    /// Why nothing will ever write a condition of the active Release, as far as Belay can tell. A
    /// policy that watches this condition would then never fire.
    pub(crate) fn why_unwritten(
        &self,
        condition_type: &str,
        facts: Option<&AnalysisFacts>,
        deployer: Deployer<'_>,
    ) -> Option<String> {
        let label_clause = match (condition_type, deployer) {
            ("Healthy", Deployer::Pipeline) => " and health: \"true\"",
            ("RollbackRequired", Deployer::Pipeline) => " and rollback: \"true\"",
            (ANALYSIS_PASSED, _) => "",
            _ => return None,
        };
        let active = self.active?;

        // Something other than analysis, such as the user's own tests, may write the condition. But
        // a result of analysis on an earlier Release does not show that a template still applies.
        let is_written = self.releases.iter().any(|release| {
            let Some(condition) = condition(release, condition_type) else { return false };
            let is_by_analysis = matches!(
                condition.reason.parse(),
                Ok(HealthyReason::AnalysisSuccessful | HealthyReason::AnalysisFailed)
            );
            ConditionStatus::of(condition) != ConditionStatus::Unknown
                && (self.is_active(release) || !is_by_analysis)
        });
        if is_written {
            return None;
        }

        if facts.is_none() {
            return Some("analysis is off; set Belay's value analysis.enabled".to_owned());
        }
        let started = condition(active, ANALYSIS_STARTED)?;
        if !analysis_started(active) {
            return Some(started.message.clone());
        }
        let Some(checks) = self.checks(active) else {
            let is_missing = has_reason(active, condition_type, HealthyReason::AnalysisMissing);
            return is_missing.then(|| no_template(active, label_clause));
        };

        let mut skipped = None;
        for check in checks_for(condition_type, Some(&checks)) {
            match &check.state {
                CheckState::Run(_) => return None,
                CheckState::Skipped(why) => skipped = skipped.or(Some(why)),
            }
        }
        Some(skipped.cloned().unwrap_or_else(|| no_template(active, label_clause)))
    }
}

/// `label_clause` names the label that a template needs in addition, or is empty.
fn no_template(release: &Release, label_clause: &str) -> String {
    format!(
        "no analysis template applies to {}; one needs all labels of the Release{label_clause}",
        tag(release)
    )
}

/// The result for each condition that analysis writes. `None` leaves a condition unchanged.
struct ConditionResults {
    passed: Option<CombinedResult>,
    health: Option<CombinedResult>,
    rollback: Option<CombinedResult>,
}

/// The combined result of several checks.
struct CombinedResult {
    /// `None` without checks.
    result: Option<RunResult>,
    message: String,
}

/// The result for one condition of a Release. `None` leaves the condition unchanged.
fn combine(
    release: &Release,
    condition_type: &str,
    checks: Option<&Checks>,
    runs: &[&AnalysisRunFacts],
) -> Option<CombinedResult> {
    use HealthyReason::{AnalysisError, AnalysisFailed, AnalysisInProgress, AnalysisSuccessful};

    let results = collect_results(condition_type, checks, runs);
    let has_skipped = checks_for(condition_type, checks).any(|check| check.run_name().is_none());
    let awaits_results =
        has_skipped || results.iter().any(|(result, _)| *result == RunResult::InProgress);
    let old = condition(release, condition_type);
    let reason = old.and_then(|old| old.reason.parse().ok());

    let worst = results.into_iter().max_by_key(|(result, _)| *result);
    let (result, message) = match (worst, reason) {
        // A stored result stays, even after its AnalysisRuns have been deleted. But a success is
        // not final: a failure replaces it, and so does a check that has yet to give its result.
        (_, Some(AnalysisFailed)) => return None,
        (Some((RunResult::Failed, why)), _) => (Some(RunResult::Failed), why),
        (_, Some(AnalysisSuccessful)) if !awaits_results => return None,
        // The checks are stored after the last run has been created, so more runs are to come.
        _ if checks.is_none() && !analysis_started(release) => return None,
        // Another writer has set the condition. Analysis itself sets it to True or False only with
        // `AnalysisSuccessful`, or with `AnalysisFailed`, which has returned above.
        _ if reason != Some(AnalysisSuccessful)
            && old.is_some_and(|old| ConditionStatus::of(old) != ConditionStatus::Unknown) =>
        {
            return None;
        }
        (Some((RunResult::Successful, _)), _) => (Some(RunResult::Successful), String::new()),
        (Some((result, why)), _) => (Some(result), why),
        // An analysis may be under way on a Release that has no stored checks.
        (None, Some(AnalysisInProgress | AnalysisError)) if checks.is_none() => {
            (Some(RunResult::Error), "its AnalysisRuns are gone".to_owned())
        }
        (None, _) => (None, String::new()),
    };
    Some(CombinedResult { result, message })
}

/// The stored checks that count towards a condition.
fn checks_for<'c>(
    condition_type: &str,
    checks: Option<&'c Checks>,
) -> impl Iterator<Item = &'c TemplateCheck> {
    let stored = checks.into_iter().flat_map(|checks| checks.templates.values());
    stored.filter(move |check| {
        counts_towards(condition_type, check.affects_health, check.affects_rollback)
    })
}

/// The result and the message of everything that counts towards a condition. A check without a run
/// counts as an error.
fn collect_results(
    condition_type: &str,
    checks: Option<&Checks>,
    runs: &[&AnalysisRunFacts],
) -> Vec<(RunResult, String)> {
    let mut results = Vec::new();
    for check in checks_for(condition_type, checks) {
        let why = match &check.state {
            CheckState::Skipped(why) => why.clone(),
            CheckState::Run(name) if runs.iter().any(|run| run.name == *name) => continue,
            CheckState::Run(name) => format!("AnalysisRun {name} is gone"),
        };
        results.push((RunResult::Error, why));
    }

    for run in runs {
        let check = checks.and_then(|checks| {
            checks.templates.values().find(|check| check.run_name() == Some(&run.name))
        });
        let counts = match check {
            Some(check) => {
                counts_towards(condition_type, check.affects_health, check.affects_rollback)
            }
            // This run ended with an error, and a run of the corrected template has replaced it.
            None if checks.is_some() && run.result == RunResult::Error => false,
            None => counts_towards(condition_type, run.affects_health, run.affects_rollback),
        };
        if counts {
            results.push((run.result, describe_run(run)));
        }
    }
    results
}

/// Names a run, followed by its message if it has one.
fn describe_run(run: &AnalysisRunFacts) -> String {
    format!("AnalysisRun {}: {}", run.name, run.message).trim_end_matches([':', ' ']).to_owned()
}

impl CombinedResult {
    fn has_failed(&self) -> bool {
        self.result == Some(RunResult::Failed)
    }

    /// The status and the reason of the conditions `Healthy` and `AnalysisPassed`.
    fn health_condition(&self) -> (ConditionStatus, HealthyReason) {
        use ConditionStatus::{False, True, Unknown};
        match self.result {
            None => (Unknown, HealthyReason::AnalysisMissing),
            Some(RunResult::Successful) => (True, HealthyReason::AnalysisSuccessful),
            Some(RunResult::InProgress) => (Unknown, HealthyReason::AnalysisInProgress),
            Some(RunResult::Error) => (Unknown, HealthyReason::AnalysisError),
            Some(RunResult::Failed) => (False, HealthyReason::AnalysisFailed),
        }
    }

    /// The status and the reason of the condition `RollbackRequired`.
    fn rollback_condition(&self) -> (ConditionStatus, RollbackRequiredReason) {
        use ConditionStatus::{False, True, Unknown};
        match self.result {
            None => (Unknown, RollbackRequiredReason::AnalysisMissing),
            Some(RunResult::Successful) => (False, RollbackRequiredReason::AnalysisSuccessful),
            Some(RunResult::InProgress) => (Unknown, RollbackRequiredReason::AnalysisInProgress),
            Some(RunResult::Error) => (Unknown, RollbackRequiredReason::AnalysisError),
            Some(RunResult::Failed) => (True, RollbackRequiredReason::AnalysisFailed),
        }
    }
}
