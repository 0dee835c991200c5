//! Checks that no change of the pod template keeps a policy waiting beyond an outage's first hour.
//!
//! The model has no policy, because its rollbacks would block good versions, which `truth` forbids.
//! So this asks what the operator would do if there were one.

use belay_api::{Duration, conditions::AVAILABLE};
use belay_engine::{
    history::{condition, is_healthy, open_activation},
    notes::policy_waits,
    plan::{Plan, Step, plan},
};
use serde_json::{from_value, json};

use crate::{
    kubelet::Outage,
    namespace::{HOUR, Namespace},
    world::{World, at},
};

/// What the model has seen of one run's outages.
#[derive(Clone, Default)]
pub(crate) struct Outages {
    /// When the first one was reported, of those since pods last served for a bake.
    first: Option<i64>,
    serving_since: Option<i64>,
    has_policy_waited: bool,
}

impl World {
    pub(crate) fn check_policy(&mut self, decided: &Plan) -> Result<(), String> {
        let Some(first) = self.note_outage() else { return Ok(()) };
        if decided.step.is_some() {
            return Ok(());
        }

        let policy = json!({
            "metadata": { "name": "web", "creationTimestamp": at(self.now) },
            "spec": {
                "targetName": self.name(), "enabled": true,
                "trigger": { "conditionType": AVAILABLE, "conditionStatus": "False" },
            },
        });
        let mut observed = self.observed.clone();
        observed.automation.policies.push(from_value(policy).unwrap());

        match plan(&observed, &self.settings, at(self.now)).step {
            Some(Step::PolicyStatus { status, .. }) if policy_waits(&status.conditions) => {
                if self.now >= first + HOUR {
                    return Err(format!("a policy still waits after {} s", self.now - first));
                }
                self.truth.outages.has_policy_waited = true;
            }
            Some(Step::CreateRollback(_)) if self.truth.outages.has_policy_waited => {
                self.cover("a policy acts after its wait");
            }
            _ => {}
        }
        Ok(())
    }

    /// During an outage, returns the time from which the hour counts.
    fn note_outage(&mut self) -> Option<i64> {
        let active = self.releases().find(|release| open_activation(release).is_some());
        let available = active
            .filter(|active| is_healthy(active))
            .and_then(|active| condition(active, AVAILABLE));
        let is_judged = available.is_some();
        let lost = available.filter(|available| available.status == "False");
        let lost = lost.map(|lost| lost.last_transition_time.0.as_second());

        let bake: Duration =
            self.annotation("bake").and_then(|bake| bake.parse().ok()).unwrap_or_default();
        let outages = &mut self.truth.outages;
        let served = outages.serving_since.map(|since| since.abs_diff(self.now));
        // Time adds up across zero replicas, which this does not follow.
        if !is_judged || self.deployment.wanted == 0 || served >= Some(bake.as_secs()) {
            *outages = Outages::default();
        }

        let Some(lost) = lost else {
            outages.serving_since.get_or_insert(self.now);
            return None;
        };
        outages.serving_since = None;
        Some(*outages.first.get_or_insert(lost))
    }
}

impl Namespace {
    /// For over an hour, people change a member's settings against an outage that they cannot end.
    /// Now and then, its pods come back for less than a bake.
    pub(crate) fn fight_outage(&mut self, index: usize, outage: Outage) -> Result<(), String> {
        for _ in 0..4 {
            let member = &mut self.members[index];
            member.deployment.env = (member.deployment.env + 1) % 3;
            member.touch(true);
            self.have_outage(outage, 1_200)?;
            self.work(45)?;
        }
        Ok(())
    }
}
