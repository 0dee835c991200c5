//! Plans for a target without a followed workload: a pipeline deploys it, and records each Release.
//!
//! Belay writes no image here. It keeps the history, runs analysis, and has a *driver* carry out
//! Rollbacks, by creating a GitHub deployment or by syncing an Argo CD Application.

mod annotations;
mod drive;
mod probe;
mod route;

use std::cmp::Ordering;

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release, TargetName,
    annotations::AnnotationKey::{self, DeploymentStartTime},
    conditions::{self, ConditionStatus, find_true},
    rollback::Driver,
    target::Note,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    Plan, RollbackForecast, Step, common::analysis::Deployer, findings::Findings,
    rollback::policy::Obstacle,
};
use crate::{
    annotations::annotation,
    history::{
        History, condition, created, end_time, is_proven, last_activation, name, open_activation,
        succeeded_time,
    },
    observed::PipelineFacts,
    settings::Settings,
    stored::older_messages,
    support::time::whole_second,
};

/// Whether a pipeline records this Release. False for a Release that a deleted workload left
/// behind, and for one of an operator with another annotation prefix, so that Belay leaves their
/// status alone.
pub fn is_from_pipeline(release: &Release, prefix: &AnnotationPrefix) -> bool {
    use AnnotationKey::{Active, DeploymentEndTime, PreviousRelease};

    let has_pipeline_annotation = [Active, DeploymentStartTime, DeploymentEndTime, PreviousRelease]
        .into_iter()
        .any(|key| annotation(&release.metadata, prefix, key).is_some());
    // A pipeline's Release may have none of these annotations. A new one then differs from those
    // of a followed workload by naming no workload. An older one has the condition that this
    // operator has written about its annotations.
    has_pipeline_annotation
        || (release.status.is_none() && release.config().workload_ref.is_none())
        || release.status.as_ref().is_some_and(|status| was_read_with(&status.conditions, prefix))
}

/// Whether the operator with this prefix has read the annotations of a pipeline's Release.
fn was_read_with(conditions: &[Condition], prefix: &AnnotationPrefix) -> bool {
    match find_true(conditions, Note::AnnotationPrefix.as_str()) {
        Some(note) => note.message == prefix.as_str(),
        None => older_messages::was_read_with(conditions, prefix),
    }
}

/// Decides what to do about a target that no followed workload has.
pub fn plan_pipeline(
    target: &TargetName,
    facts: &PipelineFacts,
    settings: &Settings,
    now: Timestamp,
) -> Plan {
    let pipeline = Pipeline::new(target, facts, settings, now);
    let mut findings = Findings::default();
    let step = pipeline.next_step(&mut findings);
    let idle_step = if step.is_none() { pipeline.history.save_status() } else { None };
    Plan { step, idle_step, ..findings.conclude().plan }
}

/// Predicts a user's Rollback of such a target.
pub fn foresee_pipeline_rollback(
    target: &TargetName,
    facts: &PipelineFacts,
    settings: &Settings,
    named: Option<&str>,
    force: bool,
) -> RollbackForecast {
    // The prediction does not depend on the time.
    let pipeline = Pipeline::new(target, facts, settings, Timestamp::UNIX_EPOCH);
    let destinations = pipeline.destinations();
    match pipeline.resolve_route(named, force, &destinations) {
        Ok(route) => RollbackForecast::new(Some(route.from), Ok(route.to), &destinations),
        Err(rejection) => {
            RollbackForecast::new(pipeline.active_or_last(), Err(rejection), &destinations)
        }
    }
}

impl PipelineFacts {
    /// The Release that the pipeline has started but not finished deploying in place of the active
    /// one, and when that deployment started.
    pub fn unfinished_deployment<'a>(
        &'a self,
        target: &'a TargetName,
        settings: &'a Settings,
    ) -> Option<(&'a Release, Timestamp)> {
        // The answer does not depend on the time.
        Pipeline::new(target, self, settings, Timestamp::UNIX_EPOCH).unfinished_deployment()
    }
}

/// A target that a pipeline deploys.
struct Pipeline<'a> {
    history: History<'a>,
    facts: &'a PipelineFacts,
}

impl<'a> Pipeline<'a> {
    fn new(
        target: &TargetName,
        facts: &'a PipelineFacts,
        settings: &'a Settings,
        now: Timestamp,
    ) -> Self {
        let releases = facts
            .releases
            .iter()
            .filter(|release| {
                is_from_pipeline(release, &settings.prefix)
                    && release.metadata.deletion_timestamp.is_none()
            })
            .collect();
        let rollbacks = facts.rollbacks.iter().collect();
        let mut history = History::new(
            &facts.namespace,
            target.clone(),
            releases,
            rollbacks,
            settings,
            whole_second(now),
        );

        let open =
            history.releases.iter().copied().filter(|release| open_activation(release).is_some());
        history.active = open.max_by(|left, right| by_age(left, right));
        Self { history, facts }
    }

    /// Returns the most urgent write.
    fn next_step(&self, findings: &mut Findings) -> Option<Step> {
        let Self { history, facts } = self;
        // If an operator has read the annotations, but no Release has this operator's prefix, then
        // the target is that of an operator with another prefix.
        if history.releases.is_empty()
            && facts.releases.iter().any(|release| condition(release, "AnnotationsValid").is_some())
        {
            return None;
        }

        let analysis = facts.automation.analysis.as_ref();
        // Only the Releases of a followed workload have images, so any images in a saved status are
        // dropped.
        let history_step = history
            .restore_status(|status| status.images.clear())
            .or_else(|| self.follow_annotations(findings))
            .or_else(|| history.record_analysis(analysis?, Deployer::Pipeline, findings))
            .or_else(|| history.close_analysis(analysis?, findings));
        // Wait for a lookup of analysis templates too, because its answer affects where a Rollback
        // goes.
        if history_step.is_some() || findings.has_lookups() {
            return history_step;
        }

        if let Some(step) = self.roll_back(findings) {
            return Some(step);
        }

        let destination = self.earlier_destinations().first().map(|release| name(release));
        let policies = history.policy_steps(
            &facts.automation,
            Deployer::Pipeline,
            |_| destination.is_none().then_some(Obstacle::NoDestination),
            |rollback| self.check_readiness(rollback, findings),
        );
        policies
            .rollback
            .or(policies.status)
            .or_else(|| self.start_analysis(policies.lacks_template, findings))
            .or_else(|| self.delete_excess(destination))
    }

    /// Starts the active Release's analysis, once the pipeline has finished deploying.
    fn start_analysis(&self, lacks_template: bool, findings: &mut Findings) -> Option<Step> {
        if self.is_deploying(self.history.active?) {
            return None;
        }
        let facts = self.facts.automation.analysis.as_ref()?;
        self.history.start_analysis(facts, Deployer::Pipeline, lacks_template, findings)
    }

    /// Deletes one Release or Rollback that is over its limit. `destination` names the Release that
    /// a Rollback would go to.
    fn delete_excess(&self, destination: Option<&str>) -> Option<Step> {
        // The newest Release may be about to become active.
        let newest = self.releases().max_by_key(|release| created(&release.metadata))?;
        let last_proven = self
            .releases()
            .filter(|release| is_proven(release))
            .max_by(|left, right| self.by_deployment(left, right));
        let unfinished = self.unfinished_deployment().map(|(release, _)| release);
        let needed = [destination, last_proven.map(name), Some(name(newest)), unfinished.map(name)];

        self.history.delete_excess(
            &self.facts.release_limit,
            |release| needed.contains(&Some(name(release))),
            |left, right| self.by_deployment(left, right),
        )
    }

    fn releases(&self) -> impl Iterator<Item = &'a Release> {
        self.history.releases.iter().copied()
    }

    /// Oldest first, by the times that the pipeline has given.
    fn by_deployment(&self, left: &Release, right: &Release) -> Ordering {
        self.deployment_order(left)
            .cmp(&self.deployment_order(right))
            .then_with(|| by_age(left, right))
    }

    /// Sorts a Release by the end of its deployment, or else by its creation.
    fn deployment_order(&self, release: &Release) -> impl Ord + use<> {
        let created = created(&release.metadata);
        (self.deployment_end(release).or(created), created)
    }

    /// The Release whose deployment began after the active one's ended and has not ended itself,
    /// and when it began.
    fn unfinished_deployment(&self) -> Option<(&'a Release, Timestamp)> {
        let active = self.history.active?;
        let active_run = last_activation(active)?;
        let active_since = succeeded_time(active).unwrap_or(active_run.start_time.0);
        let last_rollback = self.last_successful_rollback();

        self.releases()
            .filter(|release| !self.history.is_active(release))
            .filter_map(|release| Some((release, self.deployment_start(release)?)))
            .filter(|(release, start)| {
                let run_ended = last_activation(release).and_then(end_time);
                let last_end = self.deployment_end(release).max(run_ended).max(last_rollback);
                *start >= active_since && last_end < Some(*start)
            })
            .max_by_key(|(_, start)| *start)
    }

    /// When a Rollback last deployed something, which replaces any unfinished deployment. The
    /// driver `noop` deploys nothing.
    fn last_successful_rollback(&self) -> Option<Timestamp> {
        self.history
            .rollbacks
            .iter()
            .filter(|rollback| rollback.spec.driver != Driver::Noop)
            .filter_map(|rollback| rollback.status.as_ref())
            .filter(|status| {
                conditions::status(&status.conditions, "Succeeded") == ConditionStatus::True
            })
            .filter_map(|status| Some(status.completion_time.as_ref()?.0))
            .max()
    }

    /// The active Release, or else the one that was active last.
    fn active_or_last(&self) -> Option<&'a Release> {
        self.releases()
            .filter(|release| last_activation(release).is_some())
            .max_by(|left, right| by_age(left, right))
    }
}

/// Oldest first, by the end of the last activation, which the operator's own clock has set.
fn by_age(left: &Release, right: &Release) -> Ordering {
    age_order(left).cmp(&age_order(right))
}

/// A Release's place in [`by_age`]. The fields are compared in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AgeKey<'r> {
    /// The end of its last activation, or its creation if it has never been active.
    last_used: Option<Timestamp>,
    /// The start of its last activation.
    started: Option<Timestamp>,
    name: &'r str,
}

fn age_order(release: &Release) -> AgeKey<'_> {
    let name = name(release);
    match last_activation(release) {
        Some(run) => {
            // The active Release counts as the newest.
            let end = end_time(run).unwrap_or(Timestamp::MAX);
            AgeKey { last_used: Some(end), started: Some(run.start_time.0), name }
        }
        None => AgeKey { last_used: created(&release.metadata), started: None, name },
    }
}
