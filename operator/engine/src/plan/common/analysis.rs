//! Starts the AnalysisRuns of an activation.

mod results;

use belay_api::{
    AnnotationPrefix, NamedValue, Release,
    annotations::AnnotationKey,
    conditions::{ANALYSIS_PASSED, ANALYSIS_STARTED, ConditionStatus, find},
    limits, names,
    reasons::{AnalysisStartedReason, HealthyReason},
    release::ReleaseStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use serde_json::{Value, json};

use super::objects::{set, update_release};
use crate::{
    analysis::{AnalysisFacts, CheckState, Checks, Subject, TemplateQuery},
    history::{History, condition, last_activation, name},
    plan::{Lookup, Precondition, RecordKind, Step, findings::Findings},
    time,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deployer {
    /// Belay has judged the rollout, and only a failed run overrides that.
    Belay,
    /// Only analysis judges the Release.
    Pipeline,
}

pub(crate) fn analysis_started(release: &Release) -> bool {
    condition(release, ANALYSIS_STARTED).is_some_and(|one| one.status == "True")
}

/// The label by which the plugin lists Releases from pipelines without reading all others.
pub fn pipeline_label(prefix: &AnnotationPrefix) -> String {
    format!("{prefix}/pipeline")
}

impl History<'_> {
    /// The label by which a template selects this target.
    pub(crate) fn target_label(&self) -> (String, String) {
        (self.settings.prefix.key(AnnotationKey::Target), names::target_label(&self.target))
    }

    /// The stored checks of a Release's last activation.
    fn checks(&self, release: &Release) -> Option<Checks> {
        let checks: Checks =
            serde_json::from_str(self.annotation(release, AnnotationKey::Checks)?).ok()?;
        (checks.ordinal == last_activation(release)?.ordinal).then_some(checks)
    }

    /// Creates the next AnalysisRun of the active Release, and sets `AnalysisStarted` after the last
    /// one. It keeps polling for corrected templates while a template was skipped, a run ended with an
    /// error, or a policy watches a condition that no template writes (`lacks_template`).
    pub(crate) fn start_analysis(
        &self,
        facts: &AnalysisFacts,
        deployer: Deployer,
        lacks_template: bool,
        findings: &mut Findings,
    ) -> Option<Step> {
        let release = self.active?;
        let has =
            |kind, reason: &str| condition(release, kind).is_some_and(|one| one.reason == reason);
        let awaits_correction = lacks_template
            || has(ANALYSIS_STARTED, AnalysisStartedReason::TemplatesSkipped.as_str())
            || has(ANALYSIS_PASSED, HealthyReason::AnalysisError.as_str());
        if analysis_started(release) && !awaits_correction {
            return None;
        }
        if let Some(why) = self.unavailable(facts, findings) {
            return update_release(release, |status| {
                let state = (ConditionStatus::False, AnalysisStartedReason::Unavailable);
                self.set(status, ANALYSIS_STARTED, state, why);
                if facts.is_not_installed {
                    self.no_analysis(status);
                }
            })
            .filter(|_| !analysis_started(release));
        }
        let (checks, missing) = self.list_checks(release, facts, deployer, findings)?;
        if let Some(run) = missing.into_iter().next() {
            return Some(Step::CreateAnalysisRun(run));
        }
        if awaits_correction {
            findings.wake(self.after_polls(self.now, 4));
        }
        let skipped = checks.templates.values().filter_map(|check| match &check.state {
            CheckState::Skipped(why) => Some(&**why),
            CheckState::Run(_) => None,
        });
        let skipped = skipped.collect::<Vec<_>>().join("; ");
        let reason = if skipped.is_empty() {
            AnalysisStartedReason::Started
        } else {
            AnalysisStartedReason::TemplatesSkipped
        };
        self.store_checks(release, &checks).or_else(|| {
            update_release(release, |status| {
                self.set(status, ANALYSIS_STARTED, (ConditionStatus::True, reason), &skipped);
            })
        })
    }

    /// Stores which templates applied to a Release that was replaced before its analysis began.
    pub(crate) fn close_analysis(
        &self,
        facts: &AnalysisFacts,
        findings: &mut Findings,
    ) -> Option<Step> {
        let release = self.releases.iter().find(|release| {
            last_activation(release).is_some_and(|last| last.end_time.is_some())
                && condition(release, "Healthy").is_some_and(is_in_progress)
                && !analysis_started(release)
                && self.checks(release).is_none()
        })?;
        if self.unavailable(facts, findings).is_some() {
            return update_release(release, |status| self.no_analysis(status))
                .filter(|_| facts.is_not_installed);
        }
        let (checks, _) = self.list_checks(release, facts, Deployer::Pipeline, findings)?;
        self.store_checks(release, &checks)
    }

    /// Records that no template can apply to a Release that waits for its analysis.
    pub(crate) fn no_analysis(&self, status: &mut ReleaseStatus) {
        for kind in ["Healthy", "RollbackRequired"] {
            if find(&status.conditions, kind).is_some_and(is_in_progress) {
                self.set(
                    status,
                    kind,
                    (ConditionStatus::Unknown, HealthyReason::AnalysisMissing),
                    "",
                );
            }
        }
    }

    /// The time that is `count` poll intervals after `since`. The interval is the one that the drivers use.
    pub(crate) fn after_polls(&self, since: Timestamp, count: i32) -> Timestamp {
        time::plus(since, time::signed(self.settings.windows.attempt).saturating_mul(count))
    }

    fn unavailable<'f>(
        &self,
        facts: &'f AnalysisFacts,
        findings: &mut Findings,
    ) -> Option<&'f str> {
        let (why, again) = facts.unavailable.as_ref().filter(|(_, again)| *again > self.now)?;
        findings.wake(*again);
        Some(why)
    }

    /// The checks of a Release, and the AnalysisRuns that must still be created for them. `None` until
    /// the templates have been listed.
    fn list_checks(
        &self,
        release: &Release,
        facts: &AnalysisFacts,
        deployer: Deployer,
        findings: &mut Findings,
    ) -> Option<(Checks, Vec<Value>)> {
        let mut labels = release.metadata.labels.clone().unwrap_or_default();
        labels.remove(&pipeline_label(&self.settings.prefix));
        // Releases that earlier versions of Belay created lack this label.
        labels.extend((deployer == Deployer::Belay).then(|| self.target_label()));
        let subject = Subject {
            release,
            labels,
            activation: last_activation(release)?,
            prefix: &self.settings.prefix,
            instance_id: facts.instance_id.as_deref(),
        };
        let queries = self.queries(&subject);
        let Some(templates) = facts.templates.as_ref().filter(|one| one.queries == queries) else {
            findings.look_up(Lookup::Templates(queries));
            return None;
        };
        Some(subject.checks(templates, self.checks(release).as_ref(), &facts.runs))
    }

    fn store_checks(&self, release: &Release, checks: &Checks) -> Option<Step> {
        (self.checks(release).as_ref() != Some(checks)).then(|| Step::Annotate {
            kind: RecordKind::Release,
            name: name(release).to_owned(),
            from: Precondition::of(&release.metadata),
            key: AnnotationKey::Checks,
            value: json!(checks).to_string(),
        })
    }

    fn queries(&self, subject: &Subject<'_>) -> Vec<TemplateQuery> {
        let labels: Vec<_> =
            subject.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let annotation = |key| self.annotation(subject.release, key).unwrap_or_default();
        let chosen = annotation(AnnotationKey::AnalysisSelector);
        let global =
            if annotation(AnnotationKey::NoGlobalAnalysis) == "true" { "" } else { "global=true" };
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

fn is_in_progress(condition: &Condition) -> bool {
    condition.reason == HealthyReason::AnalysisInProgress.as_str()
}
