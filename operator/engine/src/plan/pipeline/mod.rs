//! Targets without a followed workload: a pipeline deploys them and records each Release.

mod drive;
mod mirror;
mod probe;

use std::cmp::Ordering;

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release, TargetName,
    annotations::AnnotationKey::{self, DeploymentStartTime},
    conditions::{self, ConditionStatus},
    names::ShortHash,
    reasons::{ActiveReason, HealthyReason, Rejection},
    rollback::Driver,
};
use jiff::Timestamp;

use super::{
    Foreseen, Plan, Step,
    common::{analysis::Deployer, policy::NO_WAY_BACK},
    findings::Findings,
};
use crate::{
    annotations::annotation,
    history::{
        History, activations, condition, created, is_proven, last_activation, name, open_activation,
    },
    observed::PipelineFacts,
    settings::Settings,
    stored,
    time::whole_second,
};

/// Whether a pipeline records this Release. False for a Release that a deleted workload left behind, and
/// for one of an operator with another annotation prefix, so that Belay leaves their status alone.
pub fn is_from_pipeline(release: &Release, prefix: &AnnotationPrefix) -> bool {
    use AnnotationKey::{Active, DeploymentEndTime, PreviousRelease};
    let has = |key| annotation(&release.metadata, prefix, key).is_some();
    [Active, DeploymentStartTime, DeploymentEndTime, PreviousRelease].into_iter().any(has)
        || release.status.is_none() && release.config().workload_ref.is_none()
        || condition(release, "AnnotationsValid")
            .is_some_and(|one| stored::is_about_prefix(&one.message, prefix))
}

/// Decides what to do about a target that no followed workload has.
pub fn plan_pipeline(
    target: &TargetName,
    facts: &PipelineFacts,
    settings: &Settings,
    now: Timestamp,
) -> Plan {
    let (pipeline, mut findings) =
        (Pipeline::new(target, facts, settings, now), Findings::default());
    let step = pipeline.step(&mut findings);
    let idle_step = step.is_none().then(|| pipeline.history.save_status()).flatten();
    Plan { step, idle_step, ..findings.conclude().plan }
}

/// Predicts a user's Rollback of such a target.
pub fn foresee_pipeline_rollback(
    target: &TargetName,
    facts: &PipelineFacts,
    settings: &Settings,
    named: Option<&str>,
    force: bool,
) -> Foreseen {
    let own = |release| name(release).to_owned();
    let pipeline = Pipeline::new(target, facts, settings, Timestamp::UNIX_EPOCH);
    let route = pipeline.resolve(named, force, false);
    Foreseen {
        from: route.ok().map(|(from, _)| from).or_else(|| pipeline.current()).map(own),
        to: route.map(|(_, to)| own(to)),
        ways: pipeline.destinations().into_iter().map(own).collect(),
    }
}

impl PipelineFacts {
    /// The Release that the pipeline has started but not finished deploying in place of the active one,
    /// and when that deployment started.
    pub fn unfinished_deployment<'a>(
        &'a self,
        target: &'a TargetName,
        settings: &'a Settings,
    ) -> Option<(&'a Release, Timestamp)> {
        Pipeline::new(target, self, settings, Timestamp::UNIX_EPOCH).unfinished()
    }
}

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
        let is_ours = |one: &&Release| {
            is_from_pipeline(one, &settings.prefix) && one.metadata.deletion_timestamp.is_none()
        };
        let releases: Vec<_> = facts.releases.iter().filter(is_ours).collect();
        let mut rollbacks: Vec<_> = facts.rollbacks.iter().collect();
        rollbacks.sort_by_key(|one| (created(&one.metadata), &one.metadata.name));
        let history = History {
            namespace: &facts.namespace,
            target: target.clone(),
            active: releases
                .iter()
                .copied()
                .filter(|one| open_activation(one).is_some())
                .max_by(|a, b| by_age(a, b)),
            releases,
            rollbacks,
            settings,
            now: whole_second(now),
        };
        Self { history, facts }
    }

    /// The most urgent step comes first.
    fn step(&self, findings: &mut Findings) -> Option<Step> {
        let Self { history, facts } = self;
        if history.releases.is_empty()
            && facts.releases.iter().any(|one| condition(one, "AnnotationsValid").is_some())
        {
            // It is the target of an operator with another prefix.
            return None;
        }
        let analysis = facts.automation.analysis.as_ref();
        // Only the Releases of a followed workload have images, so any images in a saved status are dropped.
        let record = history
            .restore_status(|status| status.images.clear())
            .or_else(|| self.mirror(findings))
            .or_else(|| history.record_analysis(analysis?, Deployer::Pipeline, findings))
            .or_else(|| history.close_analysis(analysis?, findings));
        // Wait for a lookup of analysis templates too, because its answer affects where a Rollback goes.
        if record.is_some() || findings.has_lookups() {
            return record;
        }
        if let Some(step) = self.roll_back(findings) {
            return Some(step);
        }
        let way_back = self.ways_back().first().map(|one| name(one));
        let policies = history.policy_steps(
            &facts.automation,
            Deployer::Pipeline,
            |_| way_back.is_none().then_some(NO_WAY_BACK),
            |rollback| self.readiness(rollback, findings),
        );
        policies
            .rollback
            .or(policies.status)
            .or_else(|| {
                history.active.filter(|active| !self.is_deploying(active))?;
                history.start_analysis(
                    analysis?,
                    Deployer::Pipeline,
                    policies.lacks_template,
                    findings,
                )
            })
            .or_else(|| {
                // Keep the newest Release, which may be about to become active.
                let newest = history.releases.iter().max_by_key(|one| created(&one.metadata))?;
                let age = |one: &Release| {
                    let created = created(&one.metadata);
                    (self.ended(one).or(created), created)
                };
                let order = |one: &Release, other: &Release| {
                    age(one).cmp(&age(other)).then_with(|| by_age(one, other))
                };
                let healthy = history.releases.iter().filter(|release| is_proven(release));
                let healthy = healthy.max_by(|one, other| order(one, other)).map(|one| name(one));
                let unfinished = self.unfinished().map(|(one, _)| name(one));
                let needed = [way_back, healthy, Some(name(newest)), unfinished];
                history.cull(&facts.release_limit, |one| needed.contains(&Some(name(one))), order)
            })
    }

    /// The Release whose deployment began after the active one's ended, and has not ended; and when it began.
    fn unfinished(&self) -> Option<(&'a Release, Timestamp)> {
        let (history, active) = (&self.history, self.history.active?);
        let status = active.status.as_ref()?;
        let ended = status.progress.as_ref().and_then(|one| one.succeeded_time.as_ref());
        let since = ended.unwrap_or(&last_activation(active)?.start_time).0;
        let rolled_back = history
            .rollbacks
            .iter()
            .filter(|one| one.spec.driver != Driver::Noop)
            .filter_map(|one| one.status.as_ref())
            .filter(|one| conditions::status(&one.conditions, "Succeeded") == ConditionStatus::True)
            .filter_map(|one| Some(one.completion_time.as_ref()?.0))
            .max();
        let others = history.releases.iter().copied().filter(|one| !history.is_active(one));
        others
            .filter_map(|one| Some((one, self.time(one, DeploymentStartTime).ok()??)))
            .filter(|(one, start)| {
                let ran_until = last_activation(one).and_then(|last| last.end_time.as_ref());
                *start >= since
                    && [self.ended(one), ran_until.map(|end| end.0), rolled_back]
                        .iter()
                        .all(|end| *end < Some(*start))
            })
            .max_by_key(|(_, start)| *start)
    }

    /// The active Release, or else the one that was active last.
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
            return self.history.destinations(from, can_go_to, by_age);
        }
        // `previousRelease` describes only the first activation.
        let mut ways = self.history.releases.clone();
        ways.retain(|one| name(one) != name(from) && can_go_to(one));
        ways.sort_by(|one, other| by_age(other, one));
        ways
    }

    /// A Release without any analysis counts as good once its deployment has ended.
    fn is_good(&self, release: &Release) -> bool {
        let is_healthy = condition(release, "Healthy").is_some_and(|healthy| {
            healthy.status == "True"
                || healthy.reason == HealthyReason::AnalysisMissing.as_str()
                    && !self.is_deploying(release)
        });
        is_healthy && condition(release, "RollbackRequired").is_none_or(|one| one.status != "True")
    }

    /// The Releases that a person's Rollback can go to. After a half-finished deployment the active
    /// Release comes first, because deploying it again undoes that deployment.
    fn destinations(&self) -> Vec<&'a Release> {
        let active = self.unfinished().and(self.history.active).filter(|one| self.is_good(one));
        active.into_iter().chain(self.ways_back()).collect()
    }

    /// The Releases that a Rollback goes from and to.
    fn resolve(
        &self,
        named: Option<&str>,
        force: bool,
        is_automatic: bool,
    ) -> Result<(&'a Release, &'a Release), Rejection> {
        let current = self.current().ok_or(Rejection::NoReleaseToGoTo)?;
        let route = |to: &'a Release| match self.unfinished() {
            Some((unfinished, _)) if self.history.is_active(to) => (unfinished, to),
            _ => (current, to),
        };
        let Some(named) = named else {
            // A policy fires because the active Release is bad, so an automatic Rollback never goes to it.
            let ways = if is_automatic { self.ways_back() } else { self.destinations() };
            return ways.first().map(|to| route(to)).ok_or(Rejection::NoReleaseToGoTo);
        };
        let is_of_another = |(target, _): (&str, _)| {
            target.parse().is_ok_and(|target| {
                target != self.history.target && ShortHash::of_release(&target, named).is_ok()
            })
        };
        match self.history.release(named) {
            None if named.rsplit_once('-').is_some_and(is_of_another) => {
                Err(Rejection::OtherTarget)
            }
            None => Err(Rejection::ReleaseNotFound),
            Some(to) if self.history.is_active(to) && self.unfinished().is_none() => {
                Err(Rejection::AlreadyActive)
            }
            Some(to) if !force && !self.is_good(to) => Err(Rejection::NotHealthy),
            Some(to) if !force && was_rolled_back(to) => Err(Rejection::Blocked),
            Some(to) => Ok(route(to)),
        }
    }
}

fn was_rolled_back(release: &Release) -> bool {
    condition(release, "Active").is_some_and(|one| one.reason == ActiveReason::RolledBack.as_str())
}

/// Oldest first, by the end of the last activation, which the operator's own clock has set.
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
