//! Turning the results of AnalysisRuns into conditions.

use belay_api::{
    NamedValue as _, Release,
    conditions::{ANALYSIS_PASSED, ANALYSIS_STARTED, ConditionStatus, ReleaseState},
    events::EventReason,
    reasons::{HealthyReason, ReleaseReadyReason, RollbackRequiredReason},
};

use super::{Deployer, has_started};
use crate::analysis::{AnalysisFacts, Check, CheckState, Checks, Run, RunResult};
use crate::old_plan::{
    Step,
    fields::{condition, last_activation, tag},
    history::History,
    objects::{put, update_release},
    planner::Draft,
};

/// Why the analysis behind a condition failed, if it did.
pub(in crate::old_plan) fn failed_by<'r>(release: &'r Release, kind: &str) -> Option<&'r str> {
    let failed =
        condition(release, kind).filter(|one| one.reason == HealthyReason::AnalysisFailed.as_str());
    failed.map(|one| &*one.message)
}

/// Why an analysis labelled `rollback` or `health` failed on the last activation, if one did.
pub(crate) fn analysis_failure(release: &Release) -> Option<&str> {
    failed_by(release, "RollbackRequired").or_else(|| failed_by(release, "Healthy"))
}

/// Whether a template with these labels counts towards the condition `kind`.
fn feeds(kind: &str, health: bool, rollback: bool) -> bool {
    kind == ANALYSIS_PASSED || kind == "Healthy" && health || kind == "RollbackRequired" && rollback
}

impl History<'_, '_> {
    /// Writes what runs have come to, also on Releases that are no longer active.
    pub(in crate::old_plan) fn record_analysis(
        &self,
        facts: &AnalysisFacts,
        deployer: Deployer,
        draft: &mut Draft,
    ) -> Option<Step> {
        self.releases.iter().find_map(|release| {
            let activation = (release.metadata.uid.as_ref()?, last_activation(release)?.ordinal);
            let runs: Vec<_> =
                facts.runs.iter().filter(|run| (&run.release, run.ordinal) == activation).collect();
            let checks = self.checks(release);
            if runs.is_empty() && checks.is_none() && !has_started(release) {
                return None;
            }
            let sum = |kind| sum(release, kind, checks.as_ref(), &runs);
            let overrides =
                |sum: &Sum| deployer == Deployer::Pipeline || sum.result == Some(RunResult::Failed);
            let health = sum("Healthy").filter(overrides);
            let rollback = sum("RollbackRequired").filter(overrides);
            update_release(release, |status| {
                if let Some(all) = sum(ANALYSIS_PASSED) {
                    self.set(status, ANALYSIS_PASSED, all.healthy(), &all.message);
                }
                if let Some(sum) = &health {
                    self.set(status, "Healthy", sum.healthy(), &sum.message);
                }
                if let Some(sum) = &rollback {
                    self.set(status, "RollbackRequired", sum.rollback_required(), &sum.message);
                }
                if let Some(failed) =
                    health.iter().chain(&rollback).find(|sum| sum.result == Some(RunResult::Failed))
                {
                    let ready = ReleaseState::from(ReleaseReadyReason::Failed);
                    put(
                        &mut status.conditions,
                        ready,
                        ConditionStatus::False,
                        &failed.message,
                        self.now,
                    );
                    draft.record_event(
                        EventReason::Failed,
                        format!("{} failed: {}", tag(release), failed.message),
                    );
                }
            })
        })
    }

    /// Why nothing will ever write the condition `kind` of the active Release, as far as Belay can tell.
    pub(in crate::old_plan) fn unwritten(
        &self,
        kind: &str,
        facts: Option<&AnalysisFacts>,
        deployer: Deployer,
    ) -> Option<String> {
        let label = match (kind, deployer) {
            ("Healthy", Deployer::Pipeline) => " and health: \"true\"",
            ("RollbackRequired", Deployer::Pipeline) => " and rollback: \"true\"",
            (ANALYSIS_PASSED, _) => "",
            _ => return None,
        };
        let active = self.active?;
        // A test of the user's may write it.
        let is_written = self.releases.iter().any(|release| {
            condition(release, kind).is_some_and(|one| {
                let by_analysis =
                    [HealthyReason::AnalysisSuccessful, HealthyReason::AnalysisFailed]
                        .map(Ok)
                        .contains(&one.reason.parse());
                one.status != "Unknown" && (self.is_active(release) || !by_analysis)
            })
        });
        if is_written {
            return None;
        }
        if facts.is_none() {
            return Some("analysis is off; set the chart's analysis.enabled".to_owned());
        }
        let started = condition(active, ANALYSIS_STARTED)?;
        if !has_started(active) {
            return Some(started.message.clone());
        }
        let Some(checks) = self.checks(active) else {
            let reason = condition(active, kind)?.reason.parse();
            return (reason == Ok(HealthyReason::AnalysisMissing))
                .then(|| no_template(active, label));
        };
        let feeding = checks.templates.values().filter(|one| feeds(kind, one.health, one.rollback));
        let skipped = feeding.map(|one| match &one.state {
            CheckState::Run(_) => None,
            CheckState::Skipped(why) => Some(why.clone()),
        });
        let first = skipped.collect::<Option<Vec<_>>>()?.into_iter().next();
        Some(first.unwrap_or_else(|| no_template(active, label)))
    }
}

fn no_template(release: &Release, label: &str) -> String {
    format!(
        "no analysis template applies to {}; one needs all labels of the Release{label}",
        tag(release)
    )
}

/// What some checks come to together.
struct Sum {
    /// `None` without checks.
    result: Option<RunResult>,
    message: String,
}

/// What the checks say about the condition `kind`; `None` where it stays as it is.
fn sum(release: &Release, kind: &str, checks: Option<&Checks>, runs: &[&Run]) -> Option<Sum> {
    use HealthyReason::{AnalysisError, AnalysisFailed, AnalysisInProgress, AnalysisSuccessful};
    let all = || checks.into_iter().flat_map(|checks| checks.templates.values());
    let counts = |check: &&Check| feeds(kind, check.health, check.rollback);
    let without_run = all().filter(counts).filter_map(|check| match &check.state {
        CheckState::Skipped(why) => Some(why.clone()),
        CheckState::Run(name) if runs.iter().any(|run| run.name == *name) => None,
        CheckState::Run(name) => Some(format!("AnalysisRun {name} is gone")),
    });
    let runs = runs.iter().filter(|run| match all().find(|check| check.run() == Some(&run.name)) {
        Some(check) => counts(&check),
        // The run of a corrected template has taken its place.
        None if checks.is_some() && run.result == RunResult::Error => false,
        None => feeds(kind, run.health, run.rollback),
    });
    let results: Vec<_> = without_run
        .map(|why| (RunResult::Error, why))
        .chain(runs.map(|run| (run.result, about(run))))
        .collect();
    let is_open = all().filter(counts).any(|check| check.run().is_none())
        || results.iter().any(|(result, _)| *result == RunResult::InProgress);
    let old = condition(release, kind);
    let reason = old.and_then(|one| one.reason.parse().ok());
    let (result, message) = match (results.into_iter().max_by_key(|(result, _)| *result), reason) {
        // A result outlives its runs.
        (_, Some(AnalysisFailed)) => return None,
        (Some((RunResult::Failed, why)), _) => (Some(RunResult::Failed), why),
        (_, Some(AnalysisSuccessful)) if !is_open => return None,
        // More runs are to come.
        _ if checks.is_none() && !has_started(release) => return None,
        // Somebody else has judged.
        _ if reason != Some(AnalysisSuccessful)
            && old.is_some_and(|one| one.status != "Unknown") =>
        {
            return None;
        }
        (Some((RunResult::Successful, _)), _) => (Some(RunResult::Successful), String::new()),
        (Some((result, why)), _) => (Some(result), why),
        // Earlier versions stored no checks.
        (None, Some(AnalysisInProgress | AnalysisError)) if checks.is_none() => {
            (Some(RunResult::Error), "its AnalysisRuns are gone".to_owned())
        }
        (None, _) => (None, String::new()),
    };
    Some(Sum { result, message })
}

fn about(run: &Run) -> String {
    format!("AnalysisRun {}: {}", run.name, run.message).trim_end_matches([':', ' ']).to_owned()
}

impl Sum {
    fn healthy(&self) -> (ConditionStatus, HealthyReason) {
        use ConditionStatus::{False, True, Unknown};
        match self.result {
            None => (Unknown, HealthyReason::AnalysisMissing),
            Some(RunResult::Successful) => (True, HealthyReason::AnalysisSuccessful),
            Some(RunResult::InProgress) => (Unknown, HealthyReason::AnalysisInProgress),
            Some(RunResult::Error) => (Unknown, HealthyReason::AnalysisError),
            Some(RunResult::Failed) => (False, HealthyReason::AnalysisFailed),
        }
    }

    fn rollback_required(&self) -> (ConditionStatus, RollbackRequiredReason) {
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
