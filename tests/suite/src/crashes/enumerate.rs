//! Runs a scenario once for each crash point.

use std::{
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Load;
use belay_engine::settings::Settings;
use tokio::{sync::Semaphore, task::JoinSet};

use super::{
    crash_points::{CrashPoint, Writes},
    final_objects::FinalObjects,
    report::{Breach, Report},
    scenarios::Scenario,
    scene::{Disturbance, Scene},
};

/// Limits concurrent namespaces across all scenarios of this process.
static RUN_SLOTS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(Load::of_this_machine().waiting_cases));
/// A trace with fewer writes cannot have captured the scenario.
const MIN_WRITES: usize = 4;
/// How long an idle operator may leave unexpected objects before the run fails. Longer than every
/// window and interval of a run.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Enumeration {
    pub scenario: &'static Scenario,
    /// The operator's settings in the reference run.
    pub settings: Settings,
    /// The operator's settings in the runs that crash.
    pub cut_settings: Settings,
    /// The enumeration stops at the first crash that causes one of these breaches.
    pub wanted: &'static [Breach],
}

struct RunResult {
    has_crashed: bool,
    findings: Vec<(Breach, String)>,
    objects: FinalObjects,
    writes: Writes,
}

impl Enumeration {
    /// Uses the same settings for all runs.
    pub fn of(scenario: &'static Scenario, settings: Settings) -> Self {
        Self { scenario, cut_settings: settings.clone(), settings, wanted: &[] }
    }

    /// Plays all runs. Fails if there is no reference run to compare with, or if the test bed
    /// fails.
    pub async fn run(self) -> Result<Report> {
        let begin = Instant::now();
        let mut report = Report { scenario: self.scenario.name, ..Report::default() };
        let reference = Arc::new(self.play(None, None).await?);
        report.add("no crash", &reference.findings);
        report.check()?;

        report.points = reference.writes.crash_points.len();
        ensure!(report.points >= MIN_WRITES, "only {} writes", report.points);

        let mut runs = JoinSet::new();
        for point in reference.writes.crash_points.clone() {
            let enumeration = self.clone();
            let reference = reference.clone();
            runs.spawn(
                async move { (enumeration.play(Some(&point), Some(&reference)).await, point) },
            );
        }
        while let Some(ended) = runs.join_next().await {
            let (outcome, point) = ended?;
            let RunResult { has_crashed, findings, .. } =
                outcome.with_context(|| format!("play {point}"))?;
            report.reached += usize::from(has_crashed);
            report.add(&point.to_string(), &findings);
            if has_crashed && findings.iter().any(|(what, _)| self.wanted.contains(what)) {
                break;
            }
        }

        report.took = begin.elapsed();
        Ok(report)
    }

    async fn play(
        &self,
        point: Option<&CrashPoint>,
        expected: Option<&RunResult>,
    ) -> Result<RunResult> {
        let _slot = RUN_SLOTS.acquire().await?;
        let settings = if point.is_some() { &self.cut_settings } else { &self.settings };
        let scene =
            Scene::open(self.scenario, settings, point.cloned().map(Disturbance::Crash)).await?;

        let mut findings = Vec::new();
        let play = async {
            (self.scenario.play)(&scene).await.map_err(|error| (Breach::End, error))?;
            let matches_reference = || async {
                let Some(expected) = expected else { return Ok(()) };
                let (objects, _) = FinalObjects::of(&scene).await?;
                let differences = objects.differences(&expected.objects);
                ensure!(differences.is_empty(), "{differences}");
                Ok(())
            };
            scene
                .rest_on(SETTLE_TIMEOUT, matches_reference)
                .await
                .map_err(|error| (Breach::Objects, error))
        };
        if let Err((breach, error)) = scene.run(play, |error| (Breach::End, error)).await {
            findings.push((breach, format!("{error:#}")));
        }

        let (objects, broken) = scene.close().await?;
        findings.extend(broken.into_iter().map(|text| (Breach::Rule, text)));
        let writes = scene.writes();
        let has_crashed = scene.was_disturbed();
        let excess = expected.into_iter().flat_map(|expected| writes.excess(&expected.writes));
        findings.extend(excess.map(|text| (Breach::Writes, text)));
        if findings.is_empty() && !has_crashed && point.is_some_and(|point| point.is_certain) {
            findings.push((Breach::Writes, "this write never came".to_owned()));
        }

        let trace = scene.plan.trace().to_string();
        for (_, text) in &mut findings {
            *text = format!("{text}\n{trace}");
        }
        Ok(RunResult { has_crashed, findings, objects, writes })
    }
}
