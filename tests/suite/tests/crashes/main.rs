//! The operator crashes after each of its writes. Its successor starts without state, and must
//! reach the same objects with at most one more write to each, without breaking a rule.

use std::io::Write as _;

use anyhow::{Result, ensure};
use belay_engine::settings::Settings;
use belay_suite::{
    crashes::{
        Breach, CHANGED, DIGESTS, Enumeration, FIRST_SIGHT, KEDA_ROLL, KEDA_STUCK, KEDA_UNDONE,
        LATE_IMAGE, REWRITTEN, ROLL, ROLLBACK, Report, STUCK, Scenario,
    },
    operator::Wiring,
};
use rstest::rstest;
use tokio::sync::RwLock;

/// The whole fault matrix keeps two cores busy, so it takes turns with the enumerations.
static MACHINE: RwLock<()> = RwLock::const_new(());

/// Prints past the test harness's capture, because the number of crashes is part of the result.
fn show(report: &Report) -> Result<()> {
    writeln!(std::io::stdout(), "{report}")?;
    Ok(())
}

fn settings() -> Settings {
    Wiring::default().settings
}

#[rstest]
#[case::roll(&ROLL)]
#[case::exhaustive_rolled_back_by_hand(&ROLLBACK)]
#[case::exhaustive_stuck_and_rolled_back_with_keda(&KEDA_STUCK)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_main_paths_end_the_same_after_every_crash(
    #[case] scenario: &'static Scenario,
) -> Result<()> {
    enumerate(scenario).await
}

#[rstest]
#[case::first_sight(&FIRST_SIGHT)]
#[case::stuck_and_rolled_back(&STUCK)]
#[case::image_not_there_yet(&LATE_IMAGE)]
#[case::changed_by_a_person_in_mid_rollout(&CHANGED)]
#[case::rewritten_by_admission(&REWRITTEN)]
#[case::a_mutable_tag_is_pinned_and_a_digest_is_rolled_back(&DIGESTS)]
#[case::roll_with_keda(&KEDA_ROLL)]
#[case::undone_in_mid_rollout_with_keda(&KEDA_UNDONE)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exhaustive_the_other_paths_end_the_same_after_every_crash(
    #[case] scenario: &'static Scenario,
) -> Result<()> {
    enumerate(scenario).await
}

async fn enumerate(scenario: &'static Scenario) -> Result<()> {
    let _shared = MACHINE.read().await;
    let report = Enumeration::of(scenario, settings()).run().await?;
    show(&report)?;
    report.check()
}

/// Shows that the enumeration can fail: with another field manager the operator leaves different
/// objects.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exhaustive_an_operator_that_ends_differently_is_noticed() -> Result<()> {
    let _shared = MACHINE.read().await;
    let cut_settings = Settings { field_manager: "somebody-else".to_owned(), ..settings() };
    let wanted = &[Breach::Objects, Breach::End];
    let report =
        Enumeration { cut_settings, wanted, ..Enumeration::of(&ROLL, settings()) }.run().await?;
    ensure!(report.findings.iter().any(|finding| wanted.contains(&finding.what)), "{report}");
    Ok(())
}

#[rstest]
#[case::sample(Some(4))]
#[case::exhaustive_all(None)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_fault_of_any_call_breaks_a_rule(#[case] sample: Option<usize>) -> Result<()> {
    let _alone = if sample.is_none() { Some(MACHINE.write().await) } else { None };
    let mut reports = Vec::new();
    for scenario in [&ROLLBACK, &ROLL, &STUCK] {
        let report = belay_suite::crashes::fault_matrix(scenario, &settings(), sample).await?;
        show(&report)?;
        reports.push(report);
    }
    reports.iter().try_for_each(Report::check)
}
