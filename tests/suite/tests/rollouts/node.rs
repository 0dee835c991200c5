//! Recordings of a real kubelet, from the group `node`. The tests check the verdicts on them, and
//! that the scripted kubelet reports the same states.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use belay_engine::judge::{RolloutLimits, RolloutState, is_environmental};
use belay_suite::rollouts::{
    node::{SCENARIOS, Scenario, folder},
    recording::{Recording, What},
    replay::rollouts,
};
use belay_testkit::fate::Fate;
use serde_json::Value;

use crate::looks::{Deadline, View, looks_with};

fn recording(scenario: &Scenario) -> Result<Recording> {
    Recording::read(&folder(), scenario.name)
        .context("`BELAY_RECORD=1 cargo xtask test --group node` writes it")
}

#[test]
fn every_recording_gets_its_verdict_and_cause_whatever_is_seen_of_it() -> Result<()> {
    for scenario in &SCENARIOS {
        let rollout = rollouts(&recording(scenario)?)?.pop().context("no rollout")?;
        let terms = RolloutLimits {
            deadline: scenario.deadline(),
            ..Deadline::OfKubernetes.terms(&rollout)
        };
        for view in View::ALL.into_iter().filter(|view| *view != View::WithoutPods) {
            let last = looks_with(&rollout, terms.clone(), view).pop().context("no look")?;
            match last.state {
                RolloutState::Failed(failure) => scenario.check(
                    &failure.reason.to_string(),
                    &failure.message,
                    is_environmental(failure.reason, failure.not_started, false),
                ),
                RolloutState::Healthy => scenario.check("Baked", "", false),
                state => scenario.check(&format!("{state:?}"), "", false),
            }
            .with_context(|| format!("{view:?}"))?;
        }
    }
    Ok(())
}

/// A container's status without times, ids and messages.
fn shape(status: &Value) -> String {
    let (state, details) =
        status["state"].as_object().and_then(|states| states.iter().next()).unzip();
    let details = details.unwrap_or(&Value::Null);
    let reason = &details["reason"];
    let code = &details["exitCode"];
    format!("{} {state:?} {reason} {code} ready={}", status["restartCount"], status["ready"])
}

/// The real kubelet syncs once a second, so it misses some states and repeats others.
#[test]
fn the_scripted_kubelet_goes_through_the_recorded_states_in_their_order() -> Result<()> {
    for scenario in SCENARIOS.iter().filter(|scenario| scenario.fate != Fate::Ready) {
        let mut real = Vec::new();
        for moment in recording(scenario)?.moments {
            // Pods of the second ReplicaSet are those of the release.
            let What::Pod(pod) = moment.what else { continue };
            if pod.name != "web-b-1" {
                continue;
            }
            let Some(status) = pod.sections.get("status") else { continue };
            for shape in status["containerStatuses"].as_array().into_iter().flatten().map(shape) {
                if !real.contains(&shape) {
                    real.push(shape);
                }
            }
        }
        let scripted: Vec<_> = scenario.fate.statuses("app", "web:2").iter().map(shape).collect();
        let mut rest = scripted.iter();
        ensure!(
            !real.is_empty() && real.iter().all(|shape| rest.any(|candidate| candidate == shape)),
            "{}: real {real:#?}, scripted {scripted:#?}",
            scenario.name
        );
    }
    let played: BTreeSet<_> = SCENARIOS.iter().map(|scenario| scenario.fate).collect();
    assert_eq!(played, BTreeSet::from(Fate::ALL), "every fate has a recording");
    Ok(())
}
