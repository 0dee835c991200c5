//! The operator's judgement of rollouts recorded from the real controllers (`cargo xtask
//! record-rollouts`).
//!
//! The expected results are in a table that is not generated from the judge. Whether a success is
//! real is decided from the pods, not from the Deployment's status.

mod expected;
mod looks;
mod node;

use std::{collections::BTreeSet, sync::LazyLock};

use anyhow::{Context as _, Result};
use belay_components::{Component, Components};
use belay_engine::judge::RolloutState;
use belay_suite::rollouts::{
    recording::{MAX_BYTES, Recording, folder},
    replay::{LAG, Rollout, Truth, rollouts},
    scenarios::{self, Scenario},
    traps::{Claim, Naive, Trap},
};

use expected::EXPECTED;
use looks::{Deadline, Judged, View, looks, words};

/// A scenario and what was recorded of it.
struct Recorded {
    scenario: &'static Scenario,
    recording: Recording,
    rollouts: Vec<Rollout>,
}

/// All recordings, read once.
fn recorded() -> Result<&'static [Recorded]> {
    static RECORDED: LazyLock<Result<Vec<Recorded>>> = LazyLock::new(|| {
        let read = |scenario: &'static Scenario| {
            let recording = Recording::read(&folder(), scenario.name)?;
            let rollouts = rollouts(&recording)?;
            Ok(Recorded { scenario, recording, rollouts })
        };
        scenarios::all().map(read).collect()
    });
    let all = RECORDED.as_ref();
    Ok(all.map_err(|error| anyhow::anyhow!("{error:#}; `cargo xtask record-rollouts` writes it"))?)
}

/// Every rollout of every recording, with its name.
fn all() -> Result<Vec<(String, &'static Rollout)>> {
    let of = |recording: &'static Recorded| {
        let rollouts = recording.rollouts.iter().enumerate();
        rollouts.map(|(number, rollout)| (format!("{} {number}", recording.scenario.name), rollout))
    };
    Ok(recorded()?.iter().flat_map(of).collect())
}

#[test]
fn every_scenario_has_a_recording_that_shows_what_it_must() -> Result<()> {
    let names: BTreeSet<_> = scenarios::all().map(|scenario| scenario.name.to_owned()).collect();
    let files: BTreeSet<_> = Recording::scenarios(&folder())?.into_iter().collect();
    assert_eq!(files, names, "`cargo xtask record-rollouts` writes them");
    for Recorded { scenario, recording, .. } in recorded()? {
        scenario.check(recording).with_context(|| scenario.name)?;
    }
    Ok(())
}

#[test]
fn the_recordings_are_of_the_newest_kubernetes_and_small() -> Result<()> {
    let version = Components::for_kubernetes(Some("source"))?.version(Component::Kubernetes)?;
    let mut bytes = 0;
    for Recorded { scenario, recording, .. } in recorded()? {
        let name = scenario.name;
        assert_eq!(
            recording.head.kubernetes, version,
            "{name}: `cargo xtask record-rollouts --kubernetes source`"
        );
        assert_eq!(recording.head.about, scenario.about, "{name}");
        bytes += Recording::file(&folder(), name).metadata()?.len();
    }
    assert!(bytes <= MAX_BYTES, "{bytes} bytes");
    Ok(())
}

#[test]
fn every_predicate_that_looks_right_is_wrong_in_some_recording() {
    let shown: BTreeSet<_> = scenarios::all()
        .flat_map(|scenario| scenario.traps)
        .filter_map(|(_, trap)| match trap {
            Trap::Wrong(naive) | Trap::WrongForLong(naive) => Some(*naive),
            Trap::NeverGivesUp | Trap::ReplicaFailure | Trap::OldStillEnding => None,
        })
        .collect();
    assert_eq!(shown, BTreeSet::from(Naive::ALL));
}

#[test]
fn verdicts_are_as_written_down() -> Result<()> {
    let mut wrong = Vec::new();
    let mut rows = BTreeSet::new();
    for Recorded { scenario, rollouts, .. } in recorded()? {
        let row = EXPECTED.iter().find(|(name, _)| *name == scenario.name);
        let (name, row) = row.with_context(|| format!("no row of {}", scenario.name))?;
        rows.insert(*name);
        assert_eq!(rollouts.len(), row.len(), "rollouts of {name}");
        for (number, (rollout, expected)) in rollouts.iter().zip(*row).enumerate() {
            for (deadline, expected) in
                [(Deadline::OfKubernetes, expected.own), (Deadline::Long, expected.patient)]
            {
                let found = words(&looks(rollout, deadline, View::Everything));
                if found != expected {
                    wrong.push(format!("{name} {number} {deadline:?}:\n  {expected}\n  {found}"));
                }
            }
        }
    }
    assert_eq!(rows.len(), EXPECTED.len(), "a row without a scenario");
    assert!(wrong.is_empty(), "expected, found:\n{}", wrong.join("\n"));
    Ok(())
}

#[test]
fn no_success_is_false_whichever_updates_are_seen() -> Result<()> {
    for (name, rollout) in all()? {
        for (deadline, view) in everywhere() {
            let looks = looks(rollout, deadline, view);
            let first = looks.iter().position(|look| is_success(&look.state));
            let ends = looks.last().filter(|last| last.state == RolloutState::Healthy);
            for look in first.map(|at| &looks[at]).into_iter().chain(ends) {
                assert!(
                    rollout.was(look.sample, Truth::has_succeeded),
                    "{name}, {deadline:?}, {view:?}: {} at {}, {:?}",
                    look.word(),
                    look.at,
                    rollout.samples[look.sample].truth
                );
            }
            for look in looks.iter().filter(|look| look.state == RolloutState::ScaledToZero) {
                // The remaining pods are only terminating.
                let is_zero = rollout.was(look.sample, |truth| truth.wanted == 0);
                assert!(is_zero, "{name}, {deadline:?}, {view:?}: zero at {}", look.at);
            }
        }
    }
    Ok(())
}

/// The operator has not yet noticed that someone else changed the image.
#[test]
fn no_success_is_that_of_another_image() -> Result<()> {
    let mut left_unfinished = 0;
    for Recorded { scenario, rollouts, .. } in recorded()? {
        for (number, pair) in rollouts.windows(2).enumerate() {
            let [left, next] = pair else { continue };
            if left.samples.iter().any(|sample| sample.truth.has_succeeded()) {
                continue;
            }
            left_unfinished += 1;
            let mut both = left.clone();
            both.samples.extend(next.samples.iter().cloned().map(|mut sample| {
                sample.facts.images_are_stored = next.applied.image == left.applied.image;
                sample
            }));
            for look in looks(&both, Deadline::Long, View::WithoutPods) {
                let word = look.word();
                assert!(!is_success(&look.state), "{} {number}: {word}", scenario.name);
            }
        }
    }
    assert!(left_unfinished >= 5, "only {left_unfinished} rollouts are left unfinished");
    Ok(())
}

#[test]
fn no_failure_is_false_or_early_whichever_updates_are_seen() -> Result<()> {
    for (name, rollout) in all()? {
        for (deadline, view) in everywhere() {
            let looks = looks(rollout, deadline, view);
            let failed = looks.last().map(|last| (last, &last.state));
            let Some((last, RolloutState::Failed(failure))) = failed else { continue };
            let context = format!("{name}, {deadline:?}, {view:?}: {failure:?} at {}", last.at);
            assert!(!rollout.ends_well(), "{context}");
            // The rollout made no progress during the cause's window.
            let moved = looks::moved(rollout, last);
            let stood = last.at.duration_since(moved);
            assert!(stood + LAG >= deadline.window(failure), "{context}, moved at {moved}");
        }
    }
    Ok(())
}

#[test]
fn verdicts_come_in_time() -> Result<()> {
    for (name, rollout) in all()? {
        for deadline in Deadline::ALL {
            let looks = looks(rollout, deadline, View::Everything);
            let late = LAG + LAG;
            if let Some(true_since) = looks::lasting_success(rollout) {
                // The rollout has succeeded even if its bake still waits for the old pods.
                let said = looks.iter().find(|look| {
                    matches!(look.state, RolloutState::Baking { .. } | RolloutState::Healthy)
                });
                let said = said.with_context(|| format!("{name}, {deadline:?}: no success"))?;
                let waited = said.at.duration_since(true_since);
                assert!(waited <= late, "{name}, {deadline:?}: success after {waited}");
            }
            let Some(last) = looks.last() else { continue };
            if let RolloutState::Failed(failure) = &last.state {
                let stood = last.at.duration_since(looks::moved(rollout, last));
                let longest = deadline.window(failure) + late;
                assert!(stood <= longest, "{name}, {deadline:?}: {failure:?} after {stood}");
            }
        }
    }
    Ok(())
}

#[test]
fn the_final_verdict_is_the_same_whichever_updates_are_seen() -> Result<()> {
    for (name, rollout) in all()? {
        for (deadline, view) in everywhere() {
            if view == View::WithoutPods {
                continue;
            }
            // The reported cause may differ, because a late view of a pod does not show why it
            // waits.
            let end = |view| {
                let word = looks(rollout, deadline, view).last().map(Judged::word)?;
                word.split(' ').next().map(str::to_owned)
            };
            assert_eq!(end(view), end(View::Everything), "{name}, {deadline:?}, {view:?}");
        }
    }
    Ok(())
}

#[rstest::rstest]
#[case("bad-image-1", true)]
#[case("bad-image-3", true)]
#[case("crash-loop", true)]
#[case("rollback-without-surge", false)]
#[case("rollback-recreate", false)]
#[case("never-given-up", false)]
#[case("zero-then-one-bad", false)]
fn a_failing_rollout_gets_its_deadline_while_old_pods_keep_the_promise(
    #[case] name: &str,
    #[case] waits: bool,
) -> Result<()> {
    let recorded = recorded()?
        .iter()
        .find(|recording| recording.scenario.name == name)
        .context("no recording")?;
    let rollout = Rollout { is_superseded: false, ..recorded.rollouts[1].clone() };
    let last =
        looks(&rollout, Deadline::WhileAvailable, View::Everything).pop().context("no look")?;
    assert!(matches!(last.state, RolloutState::Failed(_)), "{last:?}");
    let took = last.at.duration_since(rollout.applied.time).as_secs();
    assert!(if waits { took >= 600 } else { took < 45 }, "{took} s");
    Ok(())
}

/// Without pods there is no fast failure and no cause, but every outcome is still detected.
#[test]
fn without_pods_the_deadline_decides() -> Result<()> {
    let mut failed = 0;
    for (name, rollout) in all()? {
        let end = |view| looks(rollout, Deadline::OfKubernetes, view).last().cloned();
        let blind = end(View::WithoutPods);
        let seeing = end(View::Everything);
        let blind = blind.context("no look")?;
        let seeing = seeing.context("no look")?;
        match (&blind.state, &seeing.state) {
            (RolloutState::Failed(failure), RolloutState::Failed(other)) => {
                failed += 1;
                let is_refusal = ["QuotaExceeded", "AdmissionDenied", "BakeUnstable"];
                let reason = failure.reason.to_string();
                let is_known = is_refusal.contains(&reason.as_str());
                assert!(is_known || reason == "DeadlineExceeded", "{name}: {reason} {other:?}");
            }
            _ => assert_eq!(blind.word(), seeing.word(), "{name}"),
        }
    }
    assert!(failed >= 8, "only {failed} rollouts fail");
    Ok(())
}

/// Belay is right at exactly the samples where the naive predicates are wrong.
#[test]
fn the_verdict_avoids_the_mistakes_of_the_naive_predicates() -> Result<()> {
    for Recorded { scenario, rollouts, .. } in recorded()? {
        for (number, trap) in scenario.traps {
            let (Trap::Wrong(naive) | Trap::WrongForLong(naive)) = trap else { continue };
            let name = scenario.name;
            let rollout = rollouts.get(*number).context("no such rollout")?;
            let looks = looks(rollout, Deadline::OfKubernetes, View::Everything);
            let mut compared = 0;
            for sample in naive.is_wrong_at(rollout) {
                let look = looks.iter().find(|look| look.sample == sample && !look.is_wake);
                // After a verdict nothing is judged any more.
                let Some(look) = look else { continue };
                compared += 1;
                let says_so = match naive.claim() {
                    Claim::Failure => matches!(look.state, RolloutState::Failed(_)),
                    Claim::Success => is_success(&look.state),
                };
                assert!(!says_so, "{name} {number}: {} at {}, {naive:?}", look.word(), look.at);
            }
            assert!(compared > 0, "{name} {number}: {naive:?} is wrong after our verdict alone");
        }
    }
    Ok(())
}

fn is_success(state: &RolloutState) -> bool {
    matches!(state, RolloutState::Baking { until: Some(_) } | RolloutState::Healthy)
}

fn everywhere() -> impl Iterator<Item = (Deadline, View)> {
    Deadline::ALL.into_iter().flat_map(|deadline| View::ALL.map(move |view| (deadline, view)))
}

/// Checks the table itself: an undisturbed rollout ends in a verdict or waits for a user.
#[test]
fn the_last_rollout_of_every_row_ends() {
    for (name, row) in EXPECTED {
        let ends = row.last().map(|last| last.own.rsplit(" > ").next().unwrap_or_default());
        let is_end = ends
            .is_some_and(|word| word == "healthy" || word == "zero" || word.starts_with("failed "));
        assert!(is_end, "{name}: {ends:?}");
    }
}
