//! Targets without a followed workload: a pipeline deploys them and records each Release.

mod drive;
mod mirror;

use std::cmp::Ordering;

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release, TargetName,
    annotations::ReleaseAnnotation,
    names::ShortHash,
    reasons::{ActiveReason, HealthyReason, Rejection},
};
use jiff::Timestamp;

use super::{
    Foreseen, Plan, Step,
    analysis::Deployer,
    fields::{activations, condition, created, last_activation, name, open_activation},
    history::History,
    planner::Draft,
    policy::NO_WAY_BACK,
};
use crate::{observed::PipelineFacts, settings::Settings};

/// The label by which the plugin lists Releases from pipelines without reading all others.
pub fn pipeline_label(prefix: &AnnotationPrefix) -> String {
    format!("{prefix}/pipeline")
}

/// Whether a pipeline records this Release. One that a deleted workload left behind keeps its status,
/// and so does one of an operator with another prefix.
pub fn is_from_pipeline(release: &Release, prefix: &AnnotationPrefix) -> bool {
    use ReleaseAnnotation::{Active, DeploymentEndTime, DeploymentStartTime, PreviousRelease};
    let has = |key| {
        release.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(&prefix.key(key)))
    };
    [Active, DeploymentStartTime, DeploymentEndTime, PreviousRelease].into_iter().any(has)
        || release.status.is_none() && release.config().workload_ref.is_none()
        || condition(release, "AnnotationsValid")
            .is_some_and(|one| one.message.starts_with(&format!("{prefix}/")))
}

/// Decides what to do about a target that no followed workload has.
pub fn plan_pipeline(
    target: &TargetName,
    facts: &PipelineFacts,
    settings: &Settings,
    now: Timestamp,
) -> Plan {
    let mut draft = Draft::default();
    let (step, idle_step) =
        Pipeline::with(target, facts, settings, now, |pipeline| match pipeline.step(&mut draft) {
            None => (None, pipeline.history.save_status()),
            step => (step, None),
        });
    Plan {
        step,
        idle_step,
        wake: draft.wake,
        look: draft.look,
        notices: draft.notices,
        ..Plan::default()
    }
}

/// Says where a user's Rollback of such a target would go.
pub fn foresee_pipeline_rollback(
    target: &TargetName,
    facts: &PipelineFacts,
    settings: &Settings,
    named: Option<&str>,
    force: bool,
) -> Foreseen {
    let own = |release| name(release).to_owned();
    Pipeline::with(target, facts, settings, Timestamp::UNIX_EPOCH, |pipeline| Foreseen {
        from: pipeline.current().map(own),
        to: pipeline.resolve(named, force).map(|(_, to)| own(to)),
        ways: pipeline.ways_back().into_iter().map(own).collect(),
    })
}

struct Pipeline<'h, 'a> {
    history: History<'h, 'a>,
    facts: &'a PipelineFacts,
}

impl<'a> Pipeline<'_, 'a> {
    fn with<T>(
        target: &'a TargetName,
        facts: &'a PipelineFacts,
        settings: &'a Settings,
        now: Timestamp,
        ask: impl FnOnce(Pipeline<'_, 'a>) -> T,
    ) -> T {
        let is_ours = |one: &&Release| {
            is_from_pipeline(one, &settings.prefix) && one.metadata.deletion_timestamp.is_none()
        };
        let releases: Vec<_> = facts.releases.iter().filter(is_ours).collect();
        let mut rollbacks: Vec<_> = facts.rollbacks.iter().collect();
        rollbacks.sort_by_key(|one| (created(&one.metadata), &one.metadata.name));
        let history = History {
            namespace: &facts.namespace,
            target,
            active: releases
                .iter()
                .copied()
                .filter(|one| open_activation(one).is_some())
                .max_by(|a, b| by_age(a, b)),
            releases: &releases,
            rollbacks: &rollbacks,
            settings,
            now: super::whole_second(now),
        };
        ask(Pipeline { history, facts })
    }

    /// All questions, the most urgent first.
    fn step(&self, draft: &mut Draft) -> Option<Step> {
        let Self { history, facts } = self;
        if history.releases.is_empty()
            && facts.releases.iter().any(|one| condition(one, "AnnotationsValid").is_some())
        {
            // It is the target of an operator with another prefix.
            return None;
        }
        let analysis = facts.automation.analysis.as_ref();
        let way_back = self.ways_back().first().map(|one| name(one));
        let policies = history.policy_steps(&facts.automation.policies, |_| {
            way_back.is_none().then_some(NO_WAY_BACK)
        });
        // Only the Releases of a workload have images.
        history
            .restore_status(|status| status.images.clear())
            .or_else(|| self.mirror(draft))
            .or_else(|| history.record_analysis(analysis?, Deployer::Pipeline, draft))
            .or_else(|| self.roll_back(draft))
            .or(policies.rollback)
            .or(policies.status)
            .or_else(|| {
                history.active.filter(|active| !self.is_deploying(active))?;
                history.start_analysis(analysis?, Deployer::Pipeline, draft)
            })
            .or_else(|| {
                // The newest may be about to become active.
                let newest = history.releases.iter().max_by_key(|one| created(&one.metadata))?;
                let is_needed =
                    |one: &Release| [way_back, Some(name(newest))].contains(&Some(name(one)));
                history.cull(&facts.release_limit, is_needed, by_age)
            })
    }

    /// The Release that is active, or was last.
    fn current(&self) -> Option<&'a Release> {
        let ran =
            self.history.releases.iter().copied().filter(|one| last_activation(one).is_some());
        ran.max_by(|one, other| by_age(one, other))
    }

    /// The Releases that a Rollback can go to, the latest first.
    fn ways_back(&self) -> Vec<&'a Release> {
        let can_go_to = |one: &Release| self.is_good(one) && !was_rolled_back(one);
        let Some(from) = self.current() else { return Vec::new() };
        if activations(from).len() == 1 {
            return self.history.ways_back(from, can_go_to, by_age);
        }
        // `previousRelease` tells only of a first activation.
        let mut ways = self.history.releases.to_vec();
        ways.retain(|one| name(one) != name(from) && can_go_to(one));
        ways.sort_by(|one, other| by_age(other, one));
        ways
    }

    /// A Release that nothing judged counts as good once its deployment has ended.
    fn is_good(&self, release: &Release) -> bool {
        let is_healthy = condition(release, "Healthy").is_some_and(|healthy| {
            healthy.status == "True"
                || healthy.reason == HealthyReason::AnalysisMissing.as_str()
                    && !self.is_deploying(release)
        });
        is_healthy && condition(release, "RollbackRequired").is_none_or(|one| one.status != "True")
    }

    /// From where to where a Rollback goes.
    fn resolve(
        &self,
        named: Option<&str>,
        force: bool,
    ) -> Result<(&'a Release, &'a Release), Rejection> {
        let from = self.current().ok_or(Rejection::NoReleaseToGoTo)?;
        let Some(named) = named else {
            return self
                .ways_back()
                .first()
                .map(|to| (from, *to))
                .ok_or(Rejection::NoReleaseToGoTo);
        };
        let is_of_another = |(target, _): (&str, _)| {
            target.parse().is_ok_and(|target| {
                target != *self.history.target && ShortHash::of_release(&target, named).is_ok()
            })
        };
        match self.history.release(named) {
            None if named.rsplit_once('-').is_some_and(is_of_another) => {
                Err(Rejection::OtherTarget)
            }
            None => Err(Rejection::ReleaseNotFound),
            Some(to) if self.history.is_active(to) => Err(Rejection::AlreadyActive),
            Some(to) if !force && !self.is_good(to) => Err(Rejection::NotHealthy),
            Some(to) if !force && was_rolled_back(to) => Err(Rejection::Blocked),
            Some(to) => Ok((from, to)),
        }
    }
}

fn was_rolled_back(release: &Release) -> bool {
    condition(release, "Active").is_some_and(|one| one.reason == ActiveReason::RolledBack.as_str())
}

/// The older one first: by when it stopped being active, which is the operator's own clock.
fn by_age(one: &Release, other: &Release) -> Ordering {
    let times = |release: &Release| match last_activation(release) {
        Some(last) => (
            Some(last.end_time.as_ref().map_or(Timestamp::MAX, |end| end.0)),
            Some(last.start_time.0),
        ),
        None => (created(&release.metadata), None),
    };
    (times(one), name(one)).cmp(&(times(other), name(other)))
}
