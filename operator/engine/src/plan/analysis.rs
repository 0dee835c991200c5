//! Starting the AnalysisRuns of an activation, and turning their results into conditions.

use belay_api::{
    NamedValue, Release,
    annotations::{ReleaseAnnotation, TargetAnnotation},
    conditions::{ANALYSIS_PASSED, ANALYSIS_STARTED, ConditionStatus, ReleaseState},
    events::EventReason,
    limits, names,
    reasons::{AnalysisStartedReason, HealthyReason, ReleaseReadyReason, RollbackRequiredReason},
    release::ReleaseStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::{
    Flow, Look, Step,
    fields::{condition, last_activation, open_activation, tag},
    history::History,
    objects::{put, set, update_release},
    planner::{Draft, Planner},
};
use crate::{
    analysis::{AnalysisFacts, Run, RunResult, Subject, TemplateQuery},
    judge::RolloutState,
};

/// Who deploys a target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deployer {
    /// Belay has judged the rollout, and only a failed run overrides that.
    Belay,
    /// Nothing but analysis judges.
    Pipeline,
}

/// Why the analysis behind a condition failed, if it did.
pub(super) fn failed_by<'r>(release: &'r Release, kind: &str) -> Option<&'r str> {
    let failed =
        condition(release, kind).filter(|one| one.reason == HealthyReason::AnalysisFailed.as_str());
    failed.map(|one| &*one.message)
}

/// Why an analysis labelled `rollback` or `health` failed on the last activation, if one did.
pub fn analysis_failure(release: &Release) -> Option<&str> {
    failed_by(release, "RollbackRequired").or_else(|| failed_by(release, "Healthy"))
}

fn has_started(release: &Release) -> bool {
    condition(release, ANALYSIS_STARTED).is_some_and(|one| one.status == "True")
}

impl Planner<'_> {
    pub(super) fn record_analysis(&mut self) -> Flow {
        self.analyse(|history, facts, draft| history.record_analysis(facts, Deployer::Belay, draft))
    }

    /// Runs start after the verdict, so they never delay a rollout, a newer release or a Rollback.
    pub(super) fn start_analysis(&mut self) -> Flow {
        if self.state != Some(RolloutState::Healthy) {
            return Flow::Continue(());
        }
        self.analyse(|history, facts, draft| history.start_analysis(facts, Deployer::Belay, draft))
    }

    fn analyse(
        &mut self,
        decide: impl FnOnce(History<'_, '_>, &AnalysisFacts, &mut Draft) -> Option<Step>,
    ) -> Flow {
        let Some(facts) = &self.observed.automation.analysis else { return Flow::Continue(()) };
        let mut draft = std::mem::take(&mut self.draft);
        let step = decide(self.history(), facts, &mut draft);
        self.draft = draft;
        self.draft.offer(step)
    }
}

impl History<'_, '_> {
    /// The label by which a template chooses this target.
    pub(super) fn target_label(&self) -> (String, String) {
        (self.settings.prefix.key(TargetAnnotation::Target), names::target_label(self.target))
    }

    /// Creates the next run of the active Release, and after the last one records that all are there.
    pub(super) fn start_analysis(
        &self,
        facts: &AnalysisFacts,
        deployer: Deployer,
        draft: &mut Draft,
    ) -> Option<Step> {
        let release = self.active.filter(|active| !has_started(active))?;
        let open = open_activation(release)?;
        let record = |reason, message: &str| {
            let holds = ConditionStatus::from(reason != AnalysisStartedReason::Unavailable);
            update_release(release, |status| {
                self.set(status, ANALYSIS_STARTED, (holds, reason), message);
            })
        };
        if let Some((why, again)) =
            facts.unavailable.as_ref().filter(|(_, again)| *again > self.now)
        {
            draft.wake(*again);
            return record(AnalysisStartedReason::Unavailable, why);
        }
        let mut labels = release.metadata.labels.clone().unwrap_or_default();
        labels.remove(&super::pipeline_label(&self.settings.prefix));
        // Releases of earlier versions lack it.
        labels.extend((deployer == Deployer::Belay).then(|| self.target_label()));
        let subject = Subject {
            release,
            labels,
            ordinal: open.ordinal,
            start: open.start_time.0,
            prefix: &self.settings.prefix,
            instance_id: facts.instance_id.as_deref(),
        };
        let queries = self.queries(&subject);
        let Some(templates) = facts.templates.as_ref().filter(|one| one.queries == queries) else {
            draft.look.push(Look::Templates(queries));
            return None;
        };
        let mut skipped: Vec<_> = templates.bad_selector.iter().cloned().collect();
        for (id, template) in &templates.found {
            match subject.run(id, template) {
                Ok(run) if facts.runs.iter().any(|one| run["metadata"]["name"] == one.name) => {}
                Ok(run) => return Some(Step::CreateAnalysisRun(run)),
                Err(why) => skipped.push(why),
            }
        }
        if skipped.is_empty() {
            return record(AnalysisStartedReason::Started, "");
        }
        record(AnalysisStartedReason::TemplatesSkipped, &skipped.join("; "))
    }

    fn queries(&self, subject: &Subject<'_>) -> Vec<TemplateQuery> {
        let labels: Vec<_> =
            subject.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let annotation = |key| self.annotation(subject.release, key).unwrap_or_default();
        let chosen = annotation(ReleaseAnnotation::AnalysisSelector);
        let global = if annotation(ReleaseAnnotation::NoGlobalAnalysis) == "true" {
            ""
        } else {
            "global=true"
        };
        [(false, &*labels.join(",")), (false, chosen), (true, chosen), (true, global)]
            .into_iter()
            // An empty selector would match everything.
            .filter(|(_, selector)| !selector.is_empty())
            .map(|(cluster_wide, selector)| TemplateQuery {
                cluster_wide,
                selector: selector.to_owned(),
            })
            .collect()
    }

    /// Writes what runs have come to, also on Releases that are no longer active.
    pub(super) fn record_analysis(
        &self,
        facts: &AnalysisFacts,
        deployer: Deployer,
        draft: &mut Draft,
    ) -> Option<Step> {
        self.releases.iter().find_map(|release| {
            let activation = (release.metadata.uid.as_ref()?, last_activation(release)?.ordinal);
            let runs: Vec<_> =
                facts.runs.iter().filter(|run| (&run.release, run.ordinal) == activation).collect();
            if runs.is_empty() && !has_started(release) {
                return None;
            }
            let sum = |kind, counts: fn(&Run) -> bool| {
                sum(release, kind, runs.iter().copied().filter(|run| counts(run)))
            };
            let overrides =
                |sum: &Sum| deployer == Deployer::Pipeline || sum.result == Some(RunResult::Failed);
            let health = sum("Healthy", |run| run.health).filter(overrides);
            let rollback = sum("RollbackRequired", |run| run.rollback).filter(overrides);
            update_release(release, |status| {
                if let Some(all) = sum(ANALYSIS_PASSED, |_| true) {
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

    fn set(
        &self,
        on: &mut ReleaseStatus,
        kind: &str,
        (status, reason): (ConditionStatus, impl NamedValue),
        message: &str,
    ) {
        let condition = Condition {
            type_: kind.to_owned(),
            status: status.to_string(),
            reason: reason.to_string(),
            message: limits::clip(message, limits::CONDITION_MESSAGE),
            last_transition_time: Time(self.now),
            observed_generation: None,
        };
        set(&mut on.conditions, condition);
    }
}

/// What some runs come to together.
struct Sum {
    /// `None` without runs.
    result: Option<RunResult>,
    message: String,
}

/// What runs say about the condition `kind`; `None` where it stays as it is.
fn sum<'r>(release: &Release, kind: &str, runs: impl Iterator<Item = &'r Run>) -> Option<Sum> {
    use HealthyReason::{AnalysisError, AnalysisFailed, AnalysisInProgress, AnalysisSuccessful};
    let old = condition(release, kind);
    let reason = old.and_then(|one| one.reason.parse().ok());
    let had_runs = matches!(reason, Some(AnalysisInProgress | AnalysisError))
        && old.is_some_and(|one| !one.message.is_empty());
    let (result, message) = match runs.max_by_key(|run| run.result) {
        // A result outlives its runs.
        _ if matches!(reason, Some(AnalysisFailed | AnalysisSuccessful)) => return None,
        Some(run) if run.result == RunResult::Failed => (Some(run.result), about(run)),
        // More runs are to come, or somebody else has judged.
        _ if !has_started(release) || old.is_some_and(|one| one.status != "Unknown") => {
            return None;
        }
        Some(run) if run.result == RunResult::Successful => (Some(run.result), String::new()),
        Some(run) => (Some(run.result), about(run)),
        None if had_runs => (Some(RunResult::Error), "its AnalysisRuns are gone".to_owned()),
        None => (None, String::new()),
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
