//! The first questions, who may act at all, and the order of the others.

use belay_api::{
    Release, Rollback,
    annotations::{Mode, TargetAnnotation},
    events::EventReason,
    reasons::{Note, StalledReason},
    target::TargetStatus,
};
use jiff::Timestamp;

use super::{
    Flow, Plan, Step,
    fields::name,
    pause,
    planner::{Draft, Planner},
    pods, status,
};
use crate::{
    annotations::{Adopt, Reading, TargetSettings, nearest},
    observed::{Neighbours, Observed, TargetRecord, WorkloadFacts},
    settings::Settings,
};

pub(super) fn begin(observed: &Observed, settings: &Settings, now: Timestamp) -> Plan {
    // Without the workload or our own record nothing can be said anywhere.
    let (Some(workload), Some(record)) = (observed.workload.value(), observed.target.value())
    else {
        return Plan::default();
    };
    let Some(workload) = workload.as_ref().filter(|workload| !workload.deleting) else {
        // Gone: the garbage collector removes what it owned.
        return Plan::default();
    };
    let inputs = Inputs { observed, settings, now, workload, record: record.as_ref() };
    match workload.reading(settings) {
        Reading::NotFollowed => {
            let step = record.as_ref().and_then(|record| delete_target(record, workload));
            Plan { step, ..Plan::default() }
        }
        Reading::Problems(problems) => {
            let texts: Vec<_> = problems.iter().map(ToString::to_string).collect();
            inputs.invalid(texts.join("; "))
        }
        Reading::Followed { settings: wants, unknown } => inputs.followed(&wants, &unknown),
    }
}

/// Answers a question of somebody who does not act, from the same facts as a pass.
pub(super) fn with_planner<T>(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
    ask: impl FnOnce(&Planner<'_>) -> T,
) -> Result<T, String> {
    let workload = observed.workload.get().map_err(ToOwned::to_owned)?;
    let record = observed.target.get().map_err(ToOwned::to_owned)?;
    let releases = observed.releases.get().map_err(ToOwned::to_owned)?;
    let rollbacks = observed.rollbacks.get().map_err(ToOwned::to_owned)?;
    let neighbours = observed.neighbours.get().map_err(ToOwned::to_owned)?;
    let Some(workload) = workload.as_ref() else { return Err("the workload is gone".to_owned()) };
    let inputs = Inputs { observed, settings, now, workload, record: record.as_ref() };
    let wants = match workload.reading(settings) {
        Reading::NotFollowed => return Err("Belay does not follow the workload".to_owned()),
        Reading::Problems(problems) => {
            let texts: Vec<_> = problems.iter().map(ToString::to_string).collect();
            return Err(texts.join("; "));
        }
        Reading::Followed { settings: wants, .. } => wants,
    };
    let mut planner = inputs.planner(&wants, releases, rollbacks, neighbours);
    planner.active = planner.find_active();
    Ok(ask(&planner))
}

/// Deletes a ReleaseTarget that `workload` has left, unless another workload has taken it.
fn delete_target(record: &TargetRecord, workload: &WorkloadFacts) -> Option<Step> {
    is_about(record, workload).then(|| Step::DeleteTarget { uid: record.uid.clone() })
}

/// Whether a record is about this workload, and not about another one of the same target.
fn is_about(record: &TargetRecord, workload: &WorkloadFacts) -> bool {
    record.status.workload.as_ref().is_none_or(|one| one.uid == workload.uid)
}

struct Inputs<'a> {
    observed: &'a Observed,
    settings: &'a Settings,
    now: Timestamp,
    workload: &'a WorkloadFacts,
    record: Option<&'a TargetRecord>,
}

impl<'a> Inputs<'a> {
    fn old(&self) -> Option<&'a TargetStatus> {
        self.record.map(|record| &record.status)
    }

    fn invalid(&self, problems: String) -> Plan {
        let is_foreign = match self.observed.neighbours.value() {
            Some(neighbours) => {
                neighbours.duplicate_of.is_some()
                    || other_operator(self.record, neighbours, self.settings).is_some()
            }
            None => self.record.is_some_and(|record| {
                let is_ours = record.status.instance.as_ref() == Some(&self.settings.instance);
                !is_ours || !is_about(record, self.workload)
            }),
        };
        if is_foreign {
            // There is no record of its own to say it in.
            let mut draft = Draft::default();
            let _ = draft.refuse(StalledReason::InvalidConfig, problems);
            return Plan { notices: draft.notices, ..Plan::default() };
        }
        let (observed, settings, now) = (self.observed, self.settings, self.now);
        if let Some(step) = pause::drop_all(observed, self.record, settings, now) {
            // Nothing is judged any more, so no pause is live.
            return Plan { step: Some(step), ..Plan::default() };
        }
        let status = status::invalid(problems, self.workload, settings, self.old(), now);
        Plan { status: Some(Box::new(status)), ..Plan::default() }
    }

    fn followed(self, wants: &TargetSettings, unknown: &[String]) -> Plan {
        let observed = self.observed;
        let facts = (|| {
            let releases = observed.releases.get()?;
            let rollbacks = observed.rollbacks.get()?;
            let neighbours = observed.neighbours.get()?;
            Ok::<_, &str>((releases, rollbacks, neighbours))
        })();
        let (releases, rollbacks, neighbours) = match facts {
            Ok(facts) => facts,
            Err(why) => {
                let old = self.old();
                let status = status::unknown(why, self.workload, self.settings, old, self.now);
                // What was being watched stays watched until more is known.
                let pods = old.is_some_and(pods::were_watched);
                let is_ours = self.record.is_none_or(|record| {
                    let is_ours = record.status.instance.as_ref() == Some(&self.settings.instance);
                    is_ours && is_about(record, self.workload)
                });
                let status = is_ours.then(|| Box::new(status));
                return Plan { status, pods, ..Plan::default() };
            }
        };
        let mut planner = self.planner(wants, releases, rollbacks, neighbours);
        if let Some(message) = unknown_annotations(unknown, self.settings) {
            planner.draft.note(Note::UnknownAnnotation, message);
        }
        let _ = planner.run();
        if planner.draft.is_foreign {
            return Plan { notices: planner.draft.notices, ..Plan::default() };
        }
        planner.end_pause();
        let status = planner.target_status();
        let (pods, demand) = (planner.needs_pods(), planner.draft.demand(planner.is_adopting()));
        let is_idle = planner.draft.step.is_none()
            && wants.mode == Mode::Apply
            && !planner.draft.is_undecided
            && self.old() == Some(&status);
        let idle_step = is_idle.then(|| planner.history().save_status()).flatten();
        let Draft { step, wake, look, notices, is_undecided, is_foreign, .. } = planner.draft;
        let has_status = !is_undecided && !is_foreign;
        let status: Option<Box<TargetStatus>> = has_status.then(|| Box::new(status));
        Plan { step, idle_step, status, wake, look, notices, pods, demand }
    }

    fn planner<'b>(
        &self,
        wants: &'b TargetSettings,
        releases: &'b [Release],
        rollbacks: &'b [Rollback],
        neighbours: &'b Neighbours,
    ) -> Planner<'b>
    where
        'a: 'b,
    {
        let target = wants.target.as_str();
        let mut releases: Vec<_> =
            releases.iter().filter(|one| one.config().target_name == target).collect();
        releases.sort_by_key(|release| name(release).to_owned());
        let mut rollbacks: Vec<_> =
            rollbacks.iter().filter(|one| one.spec.to_release_ref.target == target).collect();
        rollbacks.sort_by_key(|rollback| {
            let created = rollback.metadata.creation_timestamp.as_ref().map(|time| time.0);
            (created, rollback.metadata.name.clone())
        });
        Planner {
            observed: self.observed,
            settings: self.settings,
            now: self.now,
            workload: self.workload,
            wants,
            record: self.record,
            neighbours,
            releases,
            rollbacks,
            active: None,
            state: None,
            leave: Vec::new(),
            frozen: false,
            draft: Draft::default(),
        }
    }
}

impl Planner<'_> {
    /// All questions, the most urgent first; the first one with a step ends the pass.
    fn run(&mut self) -> Flow {
        self.active = self.find_active();
        self.hold();
        self.who_may_act()?;
        self.adopt();
        self.whose_scaled_object()?;
        if self.wants.mode == Mode::Observe {
            return self.only_report();
        }
        self.restore_status()?;
        self.record_activity()?;
        self.judge_active()?;
        self.check_running_tag();
        self.mind_pause()?;
        self.track_availability()?;
        self.record_analysis()?;
        self.block_failure()?;
        self.mirror_blocks()?;
        self.answer_change()?;
        self.roll_back()?;
        self.answer_failure()?;
        self.draft.offer(self.policy_steps().rollback)?;
        self.mind_failed_rollback();
        self.first_sight()?;
        self.restore()?;
        self.mind_gitops();
        self.wait_for_others();
        self.move_forward()?;
        self.maintain()
    }

    /// Runs whenever no move is being prepared, and ends the pass.
    pub(super) fn maintain(&mut self) -> Flow {
        if !self.draft.keeps_pause {
            self.draft.offer(self.policy_steps().status)?;
            self.start_analysis()?;
            self.cull()?;
        }
        Flow::Break(())
    }

    fn who_may_act(&mut self) -> Flow {
        let is_adopted = |other: &str| matches!(&self.wants.adopt, Some(Adopt::Instance { lease }) if lease == other);
        // Where the record is another's, only an event can say so: two that write one status
        // would never come to rest.
        let other = other_operator(self.record, self.neighbours, self.settings);
        if let Some(other) = other.filter(|other| !is_adopted(other)) {
            self.draft.is_foreign = true;
            let target = &self.wants.target;
            let key = self.settings.prefix.key(TargetAnnotation::Adopt);
            let message = format!(
                "the operator {other} follows the target {target}; to take it over: {key}: \
                 instance={other}"
            );
            return self.draft.refuse(StalledReason::AnotherOperator, message);
        }
        if let Some(older) = &self.neighbours.duplicate_of {
            self.draft.is_foreign = true;
            let key = self.settings.prefix.key(TargetAnnotation::Target);
            let message = format!(
                "{older} has the target {} and is older; to follow this one too: another {key}",
                self.wants.target
            );
            return self.draft.refuse(StalledReason::DuplicateTarget, message);
        }
        let instance = self.record.and_then(|record| record.status.instance.as_ref());
        if instance != Some(&self.settings.instance) {
            if let Some(other) = instance {
                let message = format!("taken over from the operator {other}");
                self.draft.record_event(EventReason::TakenOver, message);
            }
            // Nothing is done before it is written down whose target this is.
            self.draft.claims = true;
            self.draft.wake_soon(self.now);
            return Flow::Break(());
        }
        Flow::Continue(())
    }

    /// Two targets that pause one ScaledObject would resume it for each other.
    fn whose_scaled_object(&mut self) -> Flow {
        let (Some(older), Some(name)) =
            (&self.neighbours.scaled_object_of, &self.wants.scaled_object)
        else {
            return Flow::Continue(());
        };
        let key = self.settings.prefix.key(TargetAnnotation::ScaledObject);
        let message = format!(
            "{older} has the ScaledObject {name} and is older; to follow this one too: another {key}"
        );
        self.draft.stall(StalledReason::DuplicateTarget, message)
    }
}

/// The other operator that follows this target and is alive.
fn other_operator<'a>(
    record: Option<&'a TargetRecord>,
    neighbours: &Neighbours,
    settings: &Settings,
) -> Option<&'a str> {
    let other = record?.status.instance.as_deref()?;
    let is_held = neighbours.held_leases.iter().any(|lease| lease == other);
    (other != settings.instance && is_held).then_some(other)
}

/// Says which annotations under the prefix mean nothing, and which ones may be meant.
fn unknown_annotations(names: &[String], settings: &Settings) -> Option<String> {
    let say = |name: &String| {
        let key = format!("{}/{name}", settings.prefix);
        match nearest(name) {
            Some(known) => {
                format!("{key} is not a Belay annotation; is {} meant?", settings.prefix.key(known))
            }
            None => format!("{key} is not a Belay annotation"),
        }
    };
    let texts: Vec<_> = names.iter().map(say).collect();
    (!texts.is_empty()).then(|| texts.join("; "))
}
