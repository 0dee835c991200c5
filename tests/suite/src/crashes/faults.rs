//! The fault matrix: each call of a scenario fails in each way, once or persistently.
//!
//! Meanwhile no rule may be broken and the operator must retry at a bounded rate. Once the fault is
//! gone, the scenario must finish. If the Deployment cannot be patched, it may instead end with a
//! message that says why.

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
    fault::{Call, Calls, Fault, Nth, Rule, Target},
    wait,
};
use futures::{StreamExt as _, stream};

use super::{
    report::{Breach, Report},
    scenarios::Scenario,
    scene::{Disturbance, Scene},
    timeline::{Kind, condition},
};
use crate::random::SplitMix64;

/// How long a persistent fault lasts: longer than the Lease and the request timeout.
const OUTAGE: Duration = Duration::from_secs(6);
/// The limit on attempts of a call during the outage.
const MAX_ATTEMPTS: usize = 60;
const SEED: u64 = 21;

/// Plays the whole matrix, or a seeded sample of the given size.
pub async fn fault_matrix(
    scenario: &'static Scenario,
    settings: &Settings,
    sample: Option<usize>,
) -> Result<Report> {
    let started = Instant::now();
    let mut report = Report { scenario: scenario.name, ..Report::default() };
    let no_fault = Rule { calls: Calls::any(), nth: Nth::Every, fault: Fault::Pass };
    let (calls, findings) = play(scenario, settings, no_fault).await?;
    report.add("no fault", &findings);
    report.check()?;

    let mut cases = cases(&calls);
    let mut random = SplitMix64::new(SEED);
    while sample.is_some_and(|size| cases.len() > size) {
        cases.remove(random.below(cases.len()));
    }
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
        for nth in 1..=*count {
            for (fault, times) in Fault::matrix() {
                let nth = if times == Nth::Every { Nth::From(nth) } else { Nth::Only(nth) };
                rules.push(Rule { calls: calls.clone(), nth, fault });
            }
        }
    }
    rules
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
    let may_give_up = rule.calls.to_string().ends_with(" deployments")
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
            never = end_outage(&scene) => match never {},
        }
    };
    let end = scene.run(play, |error| error).await;

    let mut findings = Vec::from_iter(end.err().map(|error| (Breach::End, format!("{error:#}"))));
    let calls = scene.calls();
    let (_, broken) = scene.close().await?;
    findings.extend(broken.into_iter().map(|text| (Breach::Rule, text)));
    if faults(&calls) > MAX_ATTEMPTS {
        findings.push((Breach::Writes, format!("the call was tried {} times", faults(&calls))));
    }
    Ok((calls, findings))
}

/// Removes the fault once it has lasted for [`OUTAGE`]. It never returns.
async fn end_outage(scene: &Scene) -> Infallible {
    let mut began = None;
    let over = wait::until("the outage to end", 10 * wait::SOON, || {
        let is_over =
            scene.was_disturbed() && began.get_or_insert_with(Instant::now).elapsed() >= OUTAGE;
        std::future::ready(if is_over { Ok(()) } else { Err("it lasts") })
    });
    if over.await.is_ok() {
        scene.plan.clear();
    }
    pending().await
}

/// Waits until a failed Rollback or the stalled target names the fault in its status.
async fn gave_up(scene: &Scene) -> Result<()> {
    scene
        .until("the operator to say that it cannot patch", |objects| {
            let mut ended: Vec<_> = objects
                .all(Kind::Rollback)
                .map(|(_, rollback)| rollback)
                .filter(|rollback| condition(rollback, "Succeeded").starts_with("False/"))
                .collect();
            let target = objects.get(Kind::Target, "web");
            if condition(target, "Stalled").starts_with("True/") {
                ended.push(target);
            }

            let names_fault = ended.iter().any(|object| {
                let status = object["status"].to_string();
                status.contains("injected") || status.contains("did not get through")
            });
            if names_fault { Ok(()) } else { Err(String::new()) }
        })
        .await
}
