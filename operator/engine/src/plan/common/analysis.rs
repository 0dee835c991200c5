//! Starts the AnalysisRuns of an activation, one for each Argo Rollouts analysis template that
//! applies to its Release.
//!
//! Templates may change while their runs go on. So the Release stores which templates applied to
//! its activation, as its *checks*, and `results` reads the runs against those.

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

use super::objects::{annotate_release, put_whole_condition, update_release};
use crate::{
    analysis::{AnalysisFacts, AnalysisSubject, ListedChecks, TemplateQuery},
    history::{History, condition, last_activation, true_condition},
    observed::WorkloadFacts,
    plan::{Lookup, Step, findings::Findings},
    stored::checks::{CheckState, Checks},
    support::time,
};

/// How often Belay looks for corrected templates, counted in poll intervals.
const POLLS_UNTIL_RETRY: i32 = 4;

/// Who deploys a target. That decides whether analysis alone judges its Releases.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deployer<'w> {
    /// Belay has judged the rollout of this workload, and only a failed run overrides that.
    Belay(&'w WorkloadFacts),
    /// Only analysis judges the Release.
    Pipeline,
}

pub(crate) fn analysis_started(release: &Release) -> bool {
    true_condition(release, ANALYSIS_STARTED).is_some()
}

/// The label by which the plugin lists Releases from pipelines without reading all others.
pub fn pipeline_label(prefix: &AnnotationPrefix) -> String {
    format!("{prefix}/pipeline")
}

impl History<'_> {
    /// The key and the value of the label by which a template selects this target.
    pub(crate) fn target_label(&self) -> (String, String) {
        (self.settings.prefix.key(AnnotationKey::Target), names::target_label(&self.target))
    }

    /// The stored checks of a Release's last activation.
    fn checks(&self, release: &Release) -> Option<Checks> {
        let text = self.annotation(release, AnnotationKey::Checks)?;
        let checks = Checks::parse(text)?;
        (checks.ordinal == last_activation(release)?.ordinal).then_some(checks)
    }

    /// Creates the next AnalysisRun of the active Release, and sets `AnalysisStarted` after the
    /// last one. It keeps polling for corrected templates while a template was skipped, a run ended
    /// with an error, or a policy watches a condition that no template writes (`lacks_template`).
    pub(crate) fn start_analysis(
        &self,
        facts: &AnalysisFacts,
        deployer: Deployer<'_>,
        lacks_template: bool,
        findings: &mut Findings,
    ) -> Option<Step> {
        let release = self.active?;
        let awaits_correction = lacks_template
            || has_reason(release, ANALYSIS_STARTED, AnalysisStartedReason::TemplatesSkipped)
            || has_reason(release, ANALYSIS_PASSED, HealthyReason::AnalysisError);
        if analysis_started(release) && !awaits_correction {
            return None;
        }

        if let Some(why) = self.why_unavailable(facts, findings) {
            // The runs exist already, and Belay was only looking for corrected templates.
            if analysis_started(release) {
                return None;
            }
            return update_release(release, |status| {
                self.put_started(status, AnalysisStartedReason::Unavailable, &why);
                if facts.is_not_installed {
                    self.mark_analysis_missing(status);
                }
            });
        }

        let ListedChecks { checks, missing_runs } =
            self.list_checks(release, facts, deployer, findings)?;
        if let Some(run) = missing_runs.into_iter().next() {
            return Some(Step::CreateAnalysisRun(run));
        }
        if awaits_correction {
            findings.wake(self.after_polls(self.now, POLLS_UNTIL_RETRY));
        }

        if let Some(step) = self.store_checks(release, &checks) {
            return Some(step);
        }

        let skipped = why_skipped(&checks);
        let reason = if skipped.is_empty() {
            AnalysisStartedReason::Started
        } else {
            AnalysisStartedReason::TemplatesSkipped
        };
        update_release(release, |status| self.put_started(status, reason, &skipped))
    }

    /// Sets `AnalysisStarted`, whose status follows from its reason.
    fn put_started(&self, status: &mut ReleaseStatus, reason: AnalysisStartedReason, why: &str) {
        let has_started = ConditionStatus::from(reason != AnalysisStartedReason::Unavailable);
        self.put_typed_condition(status, ANALYSIS_STARTED, has_started, reason, why);
    }

    /// Stores which templates applied to a pipeline's Release that was replaced before its analysis
    /// began. No run is created for it.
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

        if self.why_unavailable(facts, findings).is_some() {
            // The templates may become readable again, so the Release keeps waiting for them.
            if !facts.is_not_installed {
                return None;
            }
            return update_release(release, |status| self.mark_analysis_missing(status));
        }

        let listed = self.list_checks(release, facts, Deployer::Pipeline, findings)?;
        self.store_checks(release, &listed.checks)
    }

    /// Records that no template can apply to a Release that waits for its analysis.
    pub(crate) fn mark_analysis_missing(&self, status: &mut ReleaseStatus) {
        for condition_type in ["Healthy", "RollbackRequired"] {
            if find(&status.conditions, condition_type).is_some_and(is_in_progress) {
                self.put_typed_condition(
                    status,
                    condition_type,
                    ConditionStatus::Unknown,
                    HealthyReason::AnalysisMissing,
                    "",
                );
            }
        }
    }

    /// The time that is `count` poll intervals after `since`. The interval is the one that the
    /// drivers use.
    pub(crate) fn after_polls(&self, since: Timestamp, count: i32) -> Timestamp {
        time::after_signed(
            since,
            time::signed(self.settings.timings.attempt_delay).saturating_mul(count),
        )
    }

    /// Why analysis cannot start now, if it cannot.
    fn why_unavailable(&self, facts: &AnalysisFacts, findings: &mut Findings) -> Option<String> {
        if let Some(why) = self.settings.why_read_only(self.namespace) {
            return Some(why);
        }

        let (why, retry) = facts.unavailable.as_ref()?;
        // Once the retry is due, the caller goes on and asks for the templates again.
        if findings.is_due_or_wake(*retry, self.now) {
            return None;
        }
        Some(why.clone())
    }

    /// The checks of a Release. Returns `None` and starts a lookup until the templates have been
    /// listed.
    fn list_checks(
        &self,
        release: &Release,
        facts: &AnalysisFacts,
        deployer: Deployer<'_>,
        findings: &mut Findings,
    ) -> Option<ListedChecks> {
        // A template applies if it has all labels of the Release, apart from the pipeline's label.
        let mut labels = release.metadata.labels.clone().unwrap_or_default();
        labels.remove(&pipeline_label(&self.settings.prefix));
        // A stored Release may lack its target's label.
        if deployer != Deployer::Pipeline {
            labels.extend([self.target_label()]);
        }

        let subject = AnalysisSubject {
            release,
            labels,
            activation: last_activation(release)?,
            prefix: &self.settings.prefix,
            instance_id: facts.instance_id.as_deref(),
        };

        let queries = self.template_queries(&subject, deployer);
        let Some(templates) =
            facts.templates.as_ref().filter(|templates| templates.queries == queries)
        else {
            findings.look_up(Lookup::Templates(queries));
            return None;
        };
        Some(subject.build_checks(templates, self.checks(release).as_ref(), &facts.runs))
    }

    fn store_checks(&self, release: &Release, checks: &Checks) -> Option<Step> {
        if self.checks(release).as_ref() == Some(checks) {
            return None;
        }
        Some(annotate_release(release, AnnotationKey::Checks, checks.to_annotation()))
    }

    /// The lists that find a Release's templates: by its labels, by its selector, and the global
    /// ones.
    fn template_queries(
        &self,
        subject: &AnalysisSubject<'_>,
        deployer: Deployer<'_>,
    ) -> Vec<TemplateQuery> {
        let labels: Vec<_> =
            subject.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let label_selector = labels.join(",");

        let setting = |key| match (self.annotation(subject.release, key), deployer) {
            (None, Deployer::Belay(workload)) => workload.annotation(&self.settings.prefix, key),
            (on_release, _) => on_release,
        };
        let user_selector = setting(AnnotationKey::AnalysisSelector).unwrap_or_default();
        let skips_global = setting(AnnotationKey::NoGlobalAnalysis) == Some("true");

        let mut queries = vec![
            TemplateQuery { cluster_wide: false, selector: label_selector },
            TemplateQuery { cluster_wide: false, selector: user_selector.to_owned() },
            TemplateQuery { cluster_wide: true, selector: user_selector.to_owned() },
        ];
        if !skips_global {
            queries.push(TemplateQuery { cluster_wide: true, selector: "global=true".to_owned() });
        }

        // An empty selector would match everything.
        queries.retain(|query| !query.selector.is_empty());
        queries
    }

    /// Sets a condition of a given type. `put_condition` takes the type from the reason, but
    /// analysis uses the same reasons for several types.
    fn put_typed_condition(
        &self,
        release_status: &mut ReleaseStatus,
        condition_type: &str,
        status: ConditionStatus,
        reason: impl NamedValue,
        message: &str,
    ) {
        let condition = Condition {
            type_: condition_type.to_owned(),
            status: status.to_string(),
            reason: reason.to_string(),
            message: limits::clip(message, limits::CONDITION_MESSAGE),
            last_transition_time: Time(self.now),
            observed_generation: None,
        };
        put_whole_condition(&mut release_status.conditions, condition);
    }
}

fn has_reason(release: &Release, condition_type: &str, reason: impl NamedValue) -> bool {
    condition(release, condition_type).is_some_and(|condition| condition.reason == reason.as_str())
}

/// The reasons why templates were skipped. The text is empty if none was.
fn why_skipped(checks: &Checks) -> String {
    let mut reasons = Vec::new();
    for check in checks.templates.values() {
        if let CheckState::Skipped(why) = &check.state {
            reasons.push(why.as_str());
        }
    }
    reasons.join("; ")
}

fn is_in_progress(condition: &Condition) -> bool {
    condition.reason == HealthyReason::AnalysisInProgress.as_str()
}
