//! The fault matrix: each call of a scenario fails in each way, once or persistently.
//!
//! Meanwhile no rule may be broken and the operator must retry at a bounded rate. A persistent
//! fault of a write outlasts three attempts, and the target must say so. Once the fault is gone,
//! the scenario must finish. Only a person's Rollback may instead end with a message that says why.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    future::pending,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Load;
use belay_engine::settings::Settings;
use belay_testkit::{
    fault::{Answer, Call, Calls, Fault, Nth, Rule, Target},
    wait,
};
use futures::{StreamExt as _, stream};
use http::StatusCode;
use serde_json::Value;

use super::{
    report::{Breach, Report},
    scenarios::{ROLLBACK, Scenario},
    scene::{Disturbance, Scene},
    timeline::{Kind, Objects, condition},
};
use crate::random::SplitMix64;

/// How long a persistent fault lasts at least: longer than the Lease and the request timeout.
const OUTAGE: Duration = Duration::from_secs(6);
/// A persistent fault of a write also lasts for this many attempts. A write that took effect is not
/// sent again, and a conflict is no refusal, so only the time counts for those.
const OUTLASTED_ATTEMPTS: usize = 4;
/// How long a write may fail before its target stalls.
const WRITE_TIMEOUT: belay_api::Duration = belay_api::Duration::from_secs(2);
/// The limit on attempts of a call during the outage.
const MAX_ATTEMPTS: usize = 60;
const SEED: u64 = 21;

/// Plays the whole matrix, or a seeded sample of the given size. Half of a sample are faults that
/// must stall the target.
pub async fn fault_matrix(
    scenario: &'static Scenario,
    settings: &Settings,
    sample: Option<usize>,
) -> Result<Report> {
    let mut settings = settings.clone();
    settings.timings.write_timeout = WRITE_TIMEOUT;
    settings.timings.refusal_delay = settings.timings.attempt_delay;
    let settings = &settings;

    let started = Instant::now();
    let mut report = Report { scenario: scenario.name, ..Report::default() };
    let no_fault = Rule { calls: Calls::any(), nth: Nth::Every, fault: Fault::Pass };
    let (calls, findings) = play(scenario, settings, no_fault).await?;
    report.add("no fault", &findings);
    report.check()?;

    let (mut cases, mut others): (Vec<_>, Vec<_>) = cases(&calls).into_iter().partition(must_stall);
    let mut random = SplitMix64::new(SEED);
    for half in [&mut cases, &mut others] {
        while sample.is_some_and(|size| half.len() > size / 2) {
            half.remove(random.below(half.len()));
        }
    }
    cases.append(&mut others);
    report.points = cases.len();

    let mut runs = stream::iter(cases)
        .map(|rule| async move { (rule.to_string(), play(scenario, settings, rule).await) })
        .buffer_unordered(Load::of_this_machine().waiting_cases);
    while let Some((case, outcome)) = runs.next().await {
        let (calls, findings) = outcome.with_context(|| format!("play {case}"))?;
        report.reached += usize::from(faults(&calls) > 0);
        report.add(&case, &findings);
    }

    report.took = started.elapsed();
    ensure!(2 * report.reached > report.points, "most faults met no call: {report}");
    Ok(report)
}

/// Each write of an object is its own case. For reads, events and Lease renewals, the first
/// represents all.
fn cases(calls: &[Call]) -> Vec<Rule> {
    let mut kinds = BTreeMap::new();
    for call in calls {
        let kind = Calls::any().verb(call.id.verb.clone());
        let kind = match &call.id.target {
            Target::Resource(target) => match &target.subresource {
                Some(sub) => kind.resource(&format!("{}/{sub}", target.resource)),
                None => kind.resource(&target.resource),
            },
            Target::Path { path, .. } => kind.path(path.split("sha256:").next().unwrap_or(path)),
        };
        let is_own_case = call.id.is_write()
            && call.is_taken()
            && call
                .id
                .resource()
                .is_some_and(|target| !matches!(&*target.resource, "events" | "leases"));
        kinds
            .entry(kind.to_string())
            .and_modify(|(_, count)| *count += u32::from(is_own_case))
            .or_insert((kind, 1));
    }

    let mut rules = Vec::new();
    for (calls, count) in kinds.values() {
        let mut matrix = Fault::matrix();
        if writes_for_a_step(calls) {
            let unreadable = Fault::Answer(Answer::new(StatusCode::OK));
            matrix.extend([(unreadable.clone(), Nth::Only(1)), (unreadable, Nth::Every)]);
        }

        for nth in 1..=*count {
            for (fault, times) in matrix.clone() {
                let nth = if times == Nth::Every { Nth::From(nth) } else { Nth::Only(nth) };
                rules.push(Rule { calls: calls.clone(), nth, fault });
            }
        }
    }
    rules
}

/// Whether a fault keeps every attempt at a write of a Release, a Rollback or the workload from
/// taking effect.
fn must_stall(rule: &Rule) -> bool {
    let is_conflict = matches!(&rule.fault, Fault::Answer(answer) if answer.status == 409);

    writes_for_a_step(&rule.calls)
        && matches!(rule.nth, Nth::From(_))
        && !rule.fault.sends()
        && !is_conflict
}

fn writes_for_a_step(calls: &Calls) -> bool {
    let text = calls.to_string();
    let Some((verb, resource)) = text.split_once(' ') else { return false };
    !matches!(verb, "GET" | "LIST" | "WATCH")
        && matches!(resource.trim_end_matches("/status"), "releases" | "rollbacks" | "deployments")
}

fn faults(calls: &[Call]) -> usize {
    calls.iter().filter(|call| call.fault.is_some()).count()
}

async fn play(
    scenario: &Scenario,
    settings: &Settings,
    rule: Rule,
) -> Result<(Vec<Call>, Vec<(Breach, String)>)> {
    let is_reference = rule.fault == Fault::Pass;
    let must_stall = must_stall(&rule);
    let may_give_up = scenario.name == ROLLBACK.name
        && rule.calls.to_string().ends_with(" deployments")
        && (matches!(rule.nth, Nth::From(_))
            || matches!(&rule.fault, Fault::Answer(answer) if answer.status == 403));

    let scene = Scene::open(scenario, settings, Some(Disturbance::Fault(rule))).await?;
    let steps = async {
        tokio::select! {
            end = (scenario.play)(&scene) => end?,
            Ok(()) = gave_up(&scene), if may_give_up => {}
        }
        if is_reference || faults(&scene.calls()) == 0 { scene.pause().await } else { Ok(()) }
    };
    // The first fault may hit a write that follows the scenario's last step. That outage must end
    // too, or the operator's retries would add up while the test waits for it to be idle.
    let play = async {
        tokio::select! {
            end = steps => end,
            Err(error) = end_outage(&scene, must_stall) => Err(error),
        }
    };
    let end = scene.run(Box::pin(play), |error| error).await;

    let mut findings = Vec::from_iter(end.err().map(|error| (Breach::End, format!("{error:#}"))));
    let calls = scene.calls();
    let (_, broken) = scene.close().await?;
    findings.extend(broken.into_iter().map(|text| (Breach::Rule, text)));
    if faults(&calls) > MAX_ATTEMPTS {
        findings.push((Breach::Writes, format!("the call was tried {} times", faults(&calls))));
    }
    Ok((calls, findings))
}

/// Removes the fault once it has lasted for long enough. It returns only if the target is silent.
async fn end_outage(scene: &Scene, must_stall: bool) -> Result<Infallible> {
    let mut began = None;
    let over = wait::until("the outage to end", 10 * wait::SOON, || {
        let is_over =
            scene.was_disturbed() && began.get_or_insert_with(Instant::now).elapsed() >= OUTAGE;
        std::future::ready(if is_over { Ok(()) } else { Err("it lasts") })
    });
    if over.await.is_err() {
        return pending().await;
    }

    // If only writes fail that can wait, the scenario finishes meanwhile.
    if must_stall {
        let outlasted = |objects: &Objects| {
            let attempts = faults(&scene.calls());
            let target = objects.get(Kind::Target, "web");
            let is_told = condition(target, "Ready") == "False/Stalled" && names_fault(target);
            if attempts >= OUTLASTED_ATTEMPTS && is_told {
                return Ok(());
            }
            Err(format!("{attempts} attempts, and Ready={}", condition(target, "Ready")))
        };
        scene.until("the target to stall with the server's words", outlasted).await?;
    }
    scene.plan.clear();
    pending().await
}

fn names_fault(object: &Value) -> bool {
    let status = object["status"].to_string();
    ["injected", "did not get through", "cannot be read"].iter().any(|words| status.contains(words))
}

/// Waits until a failed Rollback names the fault in its status.
async fn gave_up(scene: &Scene) -> Result<()> {
    scene
        .until("the operator to say that it cannot patch", |objects| {
            let mut ended = objects
                .all(Kind::Rollback)
                .map(|(_, rollback)| rollback)
                .filter(|rollback| condition(rollback, "Succeeded").starts_with("False/"));

            if ended.any(names_fault) { Ok(()) } else { Err(String::new()) }
        })
        .await
}
