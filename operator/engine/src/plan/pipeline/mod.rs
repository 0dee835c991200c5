//! Plans for a target without a followed workload: a pipeline deploys it, and records each Release.
//!
//! Belay writes no image here. It keeps the history, runs analysis, and has a driver carry out
//! Rollbacks.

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
        History, activations, condition, created, end_time, is_proven, last_activation, name,
        open_activation, succeeded_time,
    },
    observed::PipelineFacts,
    settings::Settings,
    stored,
    time::whole_second,
};

/// Whether a pipeline records this Release. False for a Release that a deleted workload left
/// behind, and for one of an operator with another annotation prefix, so that Belay leaves their
/// status alone.
pub fn is_from_pipeline(release: &Release, prefix: &AnnotationPrefix) -> bool {
    use AnnotationKey::{Active, DeploymentEndTime, PreviousRelease};
    let has = |key| annotation(&release.metadata, prefix, key).is_some();
    [Active, DeploymentStartTime, DeploymentEndTime, PreviousRelease].into_iter().any(has)
        || (release.status.is_none() && release.config().workload_ref.is_none())
        || condition(release, "AnnotationsValid")
            .is_some_and(|valid| stored::is_about_prefix(&valid.message, prefix))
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
    let step = pipeline.step(&mut findings);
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
) -> Foreseen {
    let owned_name = |release| name(release).to_owned();
    let pipeline = Pipeline::new(target, facts, settings, Timestamp::UNIX_EPOCH);
    let route = pipeline.resolve(named, force, false);
    Foreseen {
        from: route.ok().map(|(from, _)| from).or_else(|| pipeline.current()).map(owned_name),
        to: route.map(|(_, to)| owned_name(to)),
        ways: pipeline.destinations().into_iter().map(owned_name).collect(),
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

    /// The most urgent step comes first.
    fn step(&self, findings: &mut Findings) -> Option<Step> {
        let Self { history, facts } = self;
        if history.releases.is_empty()
            && facts.releases.iter().any(|release| condition(release, "AnnotationsValid").is_some())
        {
            // It is the target of an operator with another prefix.
            return None;
        }

        let analysis = facts.automation.analysis.as_ref();
        // Only the Releases of a followed workload have images, so any images in a saved status are
        // dropped.
        let record = history
            .restore_status(|status| status.images.clear())
            .or_else(|| self.mirror(findings))
            .or_else(|| history.record_analysis(analysis?, Deployer::Pipeline, findings))
            .or_else(|| history.close_analysis(analysis?, findings));
        // Wait for a lookup of analysis templates too, because its answer affects where a Rollback
        // goes.
        if record.is_some() || findings.has_lookups() {
            return record;
        }

        if let Some(step) = self.roll_back(findings) {
            return Some(step);
        }

        let way_back = self.ways_back().first().map(|release| name(release));
        let policies = history.policy_steps(
            &facts.automation,
            Deployer::Pipeline,
            |_| way_back.is_none().then_some(NO_WAY_BACK),
            |rollback| self.readiness(rollback, findings),
        );
        policies
            .rollback
            .or(policies.status)
            .or_else(|| self.start_analysis(policies.lacks_template, findings))
            .or_else(|| self.cull(way_back))
    }

    /// Analysis waits until the pipeline has finished deploying.
    fn start_analysis(&self, lacks_template: bool, findings: &mut Findings) -> Option<Step> {
        if self.is_deploying(self.history.active?) {
            return None;
        }
        let facts = self.facts.automation.analysis.as_ref()?;
        self.history.start_analysis(facts, Deployer::Pipeline, lacks_template, findings)
    }

    /// `way_back` names the Release that a Rollback would go to.
    fn cull(&self, way_back: Option<&str>) -> Option<Step> {
        let releases = || self.history.releases.iter().copied();
        let age = |release: &Release| {
            let created = created(&release.metadata);
            (self.ended(release).or(created), created)
        };
        let order = |left: &Release, right: &Release| {
            age(left).cmp(&age(right)).then_with(|| by_age(left, right))
        };

        // The newest Release may be about to become active.
        let newest = releases().max_by_key(|release| created(&release.metadata))?;
        let last_proven = releases()
            .filter(|release| is_proven(release))
            .max_by(|left, right| order(left, right));
        let unfinished = self.unfinished().map(|(release, _)| release);
        let needed = [way_back, last_proven.map(name), Some(name(newest)), unfinished.map(name)];

        let is_needed = |release: &Release| needed.contains(&Some(name(release)));
        self.history.cull(&self.facts.release_limit, is_needed, order)
    }

    /// The Release whose deployment began after the active one's ended and has not ended itself,
    /// and when it began.
    fn unfinished(&self) -> Option<(&'a Release, Timestamp)> {
        let active = self.history.active?;
        let since = succeeded_time(active).unwrap_or(last_activation(active)?.start_time.0);
        let rolled_back = self.last_successful_rollback();

        let is_unfinished = |release: &Release, start: Timestamp| {
            let ends =
                [self.ended(release), last_activation(release).and_then(end_time), rolled_back];
            start >= since && ends.iter().all(|end| *end < Some(start))
        };
        self.history
            .releases
            .iter()
            .copied()
            .filter(|release| !self.history.is_active(release))
            .filter_map(|release| Some((release, self.time(release, DeploymentStartTime).ok()??)))
            .filter(|(release, start)| is_unfinished(release, *start))
            .max_by_key(|(_, start)| *start)
    }

    /// When a Rollback last deployed something, which replaces any unfinished deployment.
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
    fn current(&self) -> Option<&'a Release> {
        let ran = self
            .history
            .releases
            .iter()
            .copied()
            .filter(|release| last_activation(release).is_some());
        ran.max_by(|left, right| by_age(left, right))
    }

    /// The Releases that a Rollback can go to, the latest first.
    fn ways_back(&self) -> Vec<&'a Release> {
        let can_go_to = |release: &Release| self.is_good(release) && !was_rolled_back(release);
        let Some(from) = self.current() else { return Vec::new() };
        if activations(from).len() == 1 {
            return self.history.destinations(from, can_go_to, by_age);
        }

        // `previousRelease` describes only the first activation.
        let mut ways = self.history.releases.clone();
        ways.retain(|release| name(release) != name(from) && can_go_to(release));
        ways.sort_by(|left, right| by_age(right, left));
        ways
    }

    /// A Release without any analysis counts as good once its deployment has ended.
    fn is_good(&self, release: &Release) -> bool {
        let is_healthy = condition(release, "Healthy").is_some_and(|healthy| {
            healthy.status == "True"
                || (healthy.reason == HealthyReason::AnalysisMissing.as_str()
                    && !self.is_deploying(release))
        });
        is_healthy
            && condition(release, "RollbackRequired")
                .is_none_or(|required| required.status != "True")
    }

    /// The Releases that a person's Rollback can go to. After a half-finished deployment the active
    /// Release comes first, because deploying it again undoes that deployment.
    fn destinations(&self) -> Vec<&'a Release> {
        let active =
            self.unfinished().and(self.history.active).filter(|active| self.is_good(active));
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
            // A policy fires because the active Release is bad, so an automatic Rollback never goes
            // to it.
            let ways = if is_automatic { self.ways_back() } else { self.destinations() };
            return ways.first().map(|to| route(to)).ok_or(Rejection::NoReleaseToGoTo);
        };

        // A Release's name is its target's name and a hash, so it shows whether it is another
        // target's.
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
    condition(release, "Active")
        .is_some_and(|active| active.reason == ActiveReason::RolledBack.as_str())
}

/// Oldest first, by the end of the last activation, which the operator's own clock has set.
fn by_age(left: &Release, right: &Release) -> Ordering {
    let times = |release: &Release| match last_activation(release) {
        Some(last) => (Some(end_time(last).unwrap_or(Timestamp::MAX)), Some(last.start_time.0)),
        None => (created(&release.metadata), None),
    };
    (times(left), name(left)).cmp(&(times(right), name(right)))
}
