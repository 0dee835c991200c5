//! A mistake in the settings stops updates, but not the safety net.

use belay_api::rollback::InitiatorType;
use belay_engine::{
    history::is_group_rollback,
    plan::{ApplyReason, Plan, Step, plan},
};
use serde_json::Value;

use crate::{
    namespace::{HOUR, Namespace},
    world::{World, at, image, value_mut},
};

pub(crate) const TYPOS: [(&str, &str); 6] = [
    ("bake", "5 min"),
    ("deadline", "soon"),
    ("fail-fast", "yes"),
    ("digest", "always"),
    ("on-failure", "Stop"),
    ("mode", "Observe"),
];

impl World {
    pub(crate) fn typo(&self) -> Option<&'static str> {
        let typo = TYPOS.iter().find(|(name, value)| self.annotation(name) == Some(value));
        typo.map(|(name, _)| *name)
    }

    /// Whether the operator still judges a rollout. Otherwise it only raises the alarm.
    pub(crate) fn has_settings_in_force(&self) -> bool {
        self.typo().is_none_or(|name| name != "mode" && self.last_valid_settings().is_some())
    }

    /// The valid settings that the operator has saved on the workload, if it has seen any.
    fn last_valid_settings(&self) -> Option<Value> {
        let copy: Value = self.annotation("held")?.parse().ok()?;
        copy.get("lastValid").cloned()
    }
}

impl Namespace {
    /// Checks what a plan may write while a member of the group has a typo.
    pub(crate) fn check_typos(&mut self, index: usize, plan: &Plan) -> Result<(), String> {
        let own = self.members[index].typo();
        let is_in_group = own.is_some() || self.peers(index).any(|peer| peer.typo().is_some());

        let is_forbidden = match &plan.step {
            Some(Step::Apply(_)) if own == Some("mode") => true,
            Some(Step::Apply(intent)) => match intent.reason {
                ApplyReason::Update => is_in_group,
                ApplyReason::FirstPin => own.is_some(),
                ApplyReason::Rollback if own.is_some() => {
                    self.members[index].cover("a rollback despite a typo");
                    false
                }
                _ => false,
            },
            Some(Step::CreateRollback(rollback)) => {
                own == Some("on-failure")
                    && rollback.spec.initiated_by.type_ == InitiatorType::System
                    && !is_group_rollback(rollback)
                    && self.members[index].observed.automation.policies.is_empty()
            }
            _ => false,
        };
        if is_forbidden {
            return Err(format!("despite a typo in the settings: {:?}", plan.step));
        }
        Ok(())
    }

    /// Checks that a typo leaves the operator nothing undone but updates: once it is idle,
    /// correcting the typo must not bring a rollback or a repair.
    pub(crate) fn check_safety_net(&mut self, index: usize) -> Result<(), String> {
        let member = &self.members[index];
        let Some(name) = member.typo().filter(|name| !["mode", "on-failure"].contains(name)) else {
            return Ok(());
        };
        let Some(right) = member.last_valid_settings() else { return Ok(()) };

        let mut observed = member.observed.clone();
        let Some(workload) = value_mut(&mut observed.workload) else { return Ok(()) };
        let key = format!("belay.dev/{name}");
        match right.get(name).and_then(Value::as_str) {
            Some(value) => workload.annotations.insert(key, value.to_owned()),
            None => workload.annotations.remove(&key),
        };

        let now = at(member.now);
        let with_typo = plan(&member.observed, &member.settings, now).step;
        let without = plan(&observed, &member.settings, now).step;
        let is_safety_net = match &without {
            Some(Step::Apply(intent)) => {
                matches!(intent.reason, ApplyReason::Rollback | ApplyReason::Repair)
            }
            Some(Step::CreateRollback(_) | Step::RollbackStatus { .. }) => true,
            _ => false,
        };
        if is_safety_net && with_typo.is_none() {
            return Err(format!("only the typo in {name} prevents {without:?}"));
        }
        Ok(())
    }

    /// Lets `meanwhile` happen while a member has a typo, and then corrects that.
    pub(crate) fn with_typo(
        &mut self,
        index: usize,
        (name, value): (&str, &str),
        meanwhile: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let member = &mut self.members[index];
        let right = member.annotation(name).map(str::to_owned);
        member.log(|| format!("{name} becomes {value}"));
        member.annotate(name, Some(value));

        meanwhile(self)?;
        self.members[index].annotate(name, right.as_deref());
        Ok(())
    }
}

#[test]
fn a_group_goes_back_together_whichever_member_has_the_typo() {
    for index in 0..3 {
        let mut group = Namespace::with(|_| {});
        group.members[1].crashing.insert(image("1.1.0"));
        group.publish("1.1.0");
        group.work(0).unwrap();
        assert_eq!(group.versions()[..2], ["1.1.0"; 2]);

        let meanwhile = |group: &mut Namespace| {
            group.publish("1.2.0");
            group.work(HOUR)?;
            assert_eq!(group.versions(), ["1.0.0"; 3]);
            Ok(())
        };
        group.with_typo(index, TYPOS[0], meanwhile).unwrap();
        group.work(HOUR).unwrap();
        assert_eq!(group.versions(), ["1.2.0"; 3]);
    }
}
