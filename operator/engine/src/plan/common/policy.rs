//! AutomatedRollbackPolicies: fire once, then wait until a later Release has recovered.
//!
//! A policy that has fired is latched (`latchedFor` in its status). The latch is derived from the
//! Rollback, so nothing is lost if the operator crashes after creating the Rollback and before writing
//! the policy's status. The Rollback's name is derived from the activation, so `on-failure` and a policy
//! can never both roll the same activation back.

use belay_api::{
    AutomatedRollbackPolicy as Policy, NamedValue as _, Release, Rollback,
    conditions::{ConditionStatus, PolicyState, State as _, status},
    limits,
    policy::{PolicyStatus, Trigger},
    reasons::{AutomatedReason, PolicyProblem, RollbackBlockedReason},
    rollback::{DEFAULT_TIMEOUT, Initiator, InitiatorType, RollbackSpec, ToReleaseRef},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};

use super::{analysis::Deployer, objects::set};
use crate::{
    history::{
        History, activations, condition, created, name, open_activation, rollback_name, tag,
    },
    observed::Automation,
    plan::{Precondition, Step},
};

#[derive(Default)]
pub(crate) struct PolicySteps {
    pub(crate) rollback: Option<Step>,
    pub(crate) status: Option<Step>,
    /// Whether a policy watches a condition that no analysis template writes.
    pub(crate) lacks_template: bool,
}

/// Whether a policy's Rollback would be carried out.
pub(crate) enum Readiness {
    Ready,
    /// The driver has been asked, and has not answered yet.
    Probing,
    /// The driver's server cannot be reached. A Rollback would wait for it, so the policy still fires.
    Unreachable(String),
    /// Its Rollback would be rejected or refused.
    Unable(String),
}

pub(crate) const NO_WAY_BACK: &str = "no earlier Release was healthy";

impl<'a> History<'a> {
    /// `obstacle` says why the target cannot be rolled back from a Release.
    pub(crate) fn policy_steps(
        &self,
        automation: &Automation,
        deployer: Deployer,
        obstacle: impl Fn(&'a Release) -> Option<&'static str>,
        mut readiness: impl FnMut(&Rollback) -> Readiness,
    ) -> PolicySteps {
        use ConditionStatus::{False, True};
        let (policies, mut steps) = (&automation.policies, PolicySteps::default());
        for policy in policies {
            let (trigger, mut status) =
                (&policy.spec.trigger, policy.status.clone().unwrap_or_default());
            let of = |state: PolicyState, holds, message: &str| {
                state.condition(holds, message, None, Time(self.now))
            };
            let mut automated = of(AutomatedReason::SetByUser.into(), True, "");
            let mut blocked = of(RollbackBlockedReason::NotBlocked.into(), False, "");
            if let Some((reason, message)) = self.disarmed(policy, policies, &mut status) {
                automated = of(reason.into(), False, &message);
            } else {
                let (due, kind) = (self.due(trigger), &trigger.condition_type);
                let unwritten = self.unwritten(kind, automation.analysis.as_ref(), deployer);
                steps.lacks_template = unwritten.is_some();
                match (readiness(&self.rollback_of(policy)), unwritten, due) {
                    (Readiness::Probing, ..) => continue,
                    (Readiness::Unable(why), ..) => {
                        let reason = PolicyProblem::CannotRollBack.to_string();
                        let message = limits::clip(&why, limits::CONDITION_MESSAGE);
                        automated =
                            Condition { status: False.to_string(), reason, message, ..automated };
                        if due.is_some() {
                            blocked = Condition {
                                type_: blocked.type_,
                                status: True.to_string(),
                                ..automated.clone()
                            };
                        }
                    }
                    (_, Some(why), _) => {
                        let message = format!("nothing writes {kind}: {why}");
                        automated = of(AutomatedReason::NothingToWatch.into(), False, &message);
                    }
                    (_, _, Some((active, ordinal))) => {
                        let is_way_back = self.rollback_to(active).map(|_| "a Rollback went to it");
                        if let Some(why) = is_way_back.or_else(|| obstacle(active)) {
                            let message = format!(
                                "{} meets the trigger, but {why}; kubectl release history {} -n {}",
                                tag(active),
                                self.target,
                                self.namespace
                            );
                            blocked =
                                of(RollbackBlockedReason::NoReleaseToGoTo.into(), True, &message);
                        } else {
                            steps.rollback = Some(self.fire(policy, active, ordinal));
                        }
                    }
                    (Readiness::Unreachable(why), ..) => {
                        automated = of(AutomatedReason::SetByUser.into(), True, &why);
                    }
                    (Readiness::Ready, ..) => {}
                }
            }
            set(&mut status.conditions, automated);
            set(&mut status.conditions, blocked);
            if policy.status.as_ref() != Some(&status) {
                let (name, from) = (name_of(policy).to_owned(), Precondition::of(&policy.metadata));
                steps.status = Some(Step::PolicyStatus { name, from, status: Box::new(status) });
            }
        }
        steps
    }

    /// Why a policy does not act. Sets and clears its latch.
    fn disarmed(
        &self,
        policy: &Policy,
        all: &[Policy],
        status: &mut PolicyStatus,
    ) -> Option<(AutomatedReason, String)> {
        if all.len() > 1 {
            let names = all.iter().map(name_of).collect::<Vec<_>>().join(", ");
            let message = format!("{names} have the same target, so none acts; delete all but one");
            return Some((AutomatedReason::DuplicatePolicy, message));
        }
        if !policy.spec.enabled {
            status.latched_for = None;
            return Some((AutomatedReason::SetByUser, "spec.enabled is false".to_owned()));
        }
        let trigger = &policy.spec.trigger;
        for release in &self.releases {
            if let Some(rollback) = self.system_rollback(release)
                && created(&rollback.metadata) >= created(&policy.metadata)
                && rollback.metadata.creation_timestamp > status.last_automated_rollback_time
                && (rollback.spec.initiated_by.principal == principal(policy)
                    || meets(release, trigger) == Some(true))
            {
                status
                    .last_automated_rollback_time
                    .clone_from(&rollback.metadata.creation_timestamp);
                status.latched_for = Some(name(release).to_owned());
            }
        }
        let has_recovered = self.active.is_some_and(|active| {
            open_activation(active).map(|open| &open.start_time)
                >= status.last_automated_rollback_time.as_ref()
                && self.rollback_to(active).or_else(|| self.system_rollback(active)).is_none()
                && meets(active, trigger) == Some(false)
        });
        status.latched_for.take_if(|_| has_recovered);
        let left = status.latched_for.as_ref()?;
        let failure = self.release(left).and_then(|left| failure(self.system_rollback(left)?));
        let message = format!(
            "it fired for {left}, and acts again once a later Release has recovered{}",
            failure.unwrap_or_default()
        );
        Some((AutomatedReason::DisabledByController, message))
    }

    /// The active Release and the ordinal of its activation, if it meets the trigger. `None` if a
    /// Rollback is pending, or has already tried to leave this activation.
    fn due(&self, trigger: &Trigger) -> Option<(&'a Release, i64)> {
        let active = self.active.filter(|active| meets(active, trigger) == Some(true))?;
        let open = open_activation(active)?;
        let was_left = self.rollbacks.iter().filter_map(|one| one.status.as_ref()).any(|one| {
            one.from_release_ref == Some(self.reference(active))
                && one.start_time.as_ref() >= Some(&open.start_time)
        });
        let rollback = self.pending().next().or_else(|| self.system_rollback(active));
        (!was_left && rollback.is_none()).then_some((active, open.ordinal))
    }

    fn fire(&self, policy: &Policy, active: &Release, ordinal: i64) -> Step {
        let Trigger { condition_type, condition_status } = &policy.spec.trigger;
        let detail = condition(active, condition_type).map_or("", |one| &one.message);
        let reason = format!("{} has {condition_type}={condition_status}: {detail}", tag(active));
        let mut rollback = self.rollback_of(policy);
        rollback.metadata.name = Some(self.system_rollback_name(active, ordinal));
        rollback.spec.reason =
            limits::clip(reason.trim_end_matches([':', ' ']), limits::ROLLBACK_REASON);
        Step::CreateRollback(Box::new(rollback))
    }

    /// The Rollback that a policy creates, without its name and reason.
    fn rollback_of(&self, policy: &Policy) -> Rollback {
        let template = policy.spec.rollback_template.clone().unwrap_or_default();
        let (metadata, spec) =
            (template.metadata.unwrap_or_default(), template.spec.unwrap_or_default());
        Rollback {
            metadata: ObjectMeta {
                namespace: Some(self.namespace.to_owned()),
                labels: Some(metadata.labels),
                annotations: Some(metadata.annotations),
                ..ObjectMeta::default()
            },
            spec: RollbackSpec {
                to_release_ref: ToReleaseRef {
                    target: self.target.to_string(),
                    name: String::new(),
                },
                reason: String::new(),
                initiated_by: Initiator {
                    principal: principal(policy),
                    type_: InitiatorType::System,
                },
                driver: spec.driver.unwrap_or_default(),
                deployment_options: spec.deployment_options,
                force: false,
                timeout: spec.timeout.unwrap_or(DEFAULT_TIMEOUT),
            },
            status: None,
        }
    }
}

/// `None` while the condition is absent, unknown, or left over from an earlier activation.
fn meets(release: &Release, trigger: &Trigger) -> Option<bool> {
    let found =
        condition(release, &trigger.condition_type).filter(|one| one.status != "Unknown")?;
    let before = activations(release).iter().nth_back(1).and_then(|one| one.end_time.as_ref());
    (Some(&found.last_transition_time) > before)
        .then(|| found.status == trigger.condition_status.as_str())
}

fn failure(rollback: &Rollback) -> Option<String> {
    let end = rollback
        .status
        .as_ref()
        .filter(|end| status(&end.conditions, "Succeeded") == ConditionStatus::False)?;
    let why = limits::clip(end.message.as_ref()?, limits::ITEM_MESSAGE);
    Some(format!("; the Rollback {} did not succeed: {why}", rollback_name(rollback)))
}

fn name_of(policy: &Policy) -> &str {
    policy.metadata.name.as_deref().unwrap_or_default()
}

fn principal(policy: &Policy) -> String {
    format!("policy {}", name_of(policy))
}
