//! Runs a scenario once for each crash point.

use std::{sync::Arc, time::Duration, time::Instant};

use anyhow::{Context as _, Result, ensure};
use belay_engine::settings::Settings;
use tokio::{sync::Semaphore, task::JoinSet};

use super::{
    cuts::{Cut, Writes},
    ends::Ends,
    report::{Breach, Report},
    scenarios::Scenario,
    scene::{Disturbance, Scene},
};

/// Limits concurrent namespaces across all scenarios of this process. A run mostly waits.
static RUN_SLOTS: Semaphore = Semaphore::const_new(8);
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

struct Outcome {
    was_cut: bool,
    findings: Vec<(Breach, String)>,
    ends: Ends,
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
        report.points = reference.writes.cuts.len();
        ensure!(report.points >= MIN_WRITES, "only {} writes", report.points);
        let mut runs = JoinSet::new();
        for cut in reference.writes.cuts.clone() {
            let (this, reference) = (self.clone(), reference.clone());
            runs.spawn(async move { (this.play(Some(&cut), Some(&reference)).await, cut) });
        }
        while let Some(ended) = runs.join_next().await {
            let (outcome, cut) = ended?;
            let Outcome { was_cut, findings, .. } =
                outcome.with_context(|| format!("play {cut}"))?;
            report.reached += usize::from(was_cut);
            report.add(&cut.to_string(), &findings);
            if was_cut && findings.iter().any(|(what, _)| self.wanted.contains(what)) {
                break;
            }
        }
        report.took = begin.elapsed();
        Ok(report)
    }

    async fn play(&self, cut: Option<&Cut>, expected: Option<&Outcome>) -> Result<Outcome> {
        let _room = RUN_SLOTS.acquire().await?;
        let settings = if cut.is_some() { &self.cut_settings } else { &self.settings };
        let scene =
            Scene::open(self.scenario, settings, cut.cloned().map(Disturbance::Crash)).await?;
        let mut findings = Vec::new();
        let play = async {
            (self.scenario.play)(&scene).await.map_err(|error| (Breach::End, error))?;
            let same = || async {
                let Some(expected) = expected else { return Ok(()) };
                let (ends, _) = Ends::of(&scene).await?;
                let differences = ends.differences(&expected.ends);
                ensure!(differences.is_empty(), "{differences}");
                Ok(())
            };
            scene.rest_on(SETTLE_TIMEOUT, same).await.map_err(|error| (Breach::Objects, error))
        };
        if let Err((breach, error)) = scene.run(play, |error| (Breach::End, error)).await {
            findings.push((breach, format!("{error:#}")));
        }
        let (ends, broken) = scene.close().await?;
        findings.extend(broken.into_iter().map(|text| (Breach::Rule, text)));
        let (writes, was_cut) = (scene.writes(), scene.was_cut());
        let excess = expected.into_iter().flat_map(|expected| writes.excess(&expected.writes));
        findings.extend(excess.map(|text| (Breach::Writes, text)));
        if findings.is_empty() && !was_cut && cut.is_some_and(|cut| cut.is_certain) {
            findings.push((Breach::Writes, "this write never came".to_owned()));
        }
        let trace = scene.plan.trace().to_string();
        for (_, text) in &mut findings {
            *text = format!("{text}\n{trace}");
        }
        Ok(Outcome { was_cut, findings, ends, writes })
    }
}
