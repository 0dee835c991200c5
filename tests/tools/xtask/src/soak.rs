//! Long random searches for faults that no fixed case has.

use std::{
    process::ExitCode,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context as _, Result};

use crate::{
    cargo::Cargo,
    fuzz,
    test::{self, Group, Selection},
};

/// The minimum number of model sequences in a soak, however long they take.
const SEQUENCES: u64 = 2_000_000;
/// Model sequences per round.
const SEQUENCES_PER_ROUND: u64 = 200_000;

/// Runs the group `soak`, and then alternates fuzzing and the model. Stops at the first failure, or
/// once the time is up and the model has run its sequences.
pub(crate) fn run(cargo: &Cargo, minutes: u64) -> Result<ExitCode> {
    fuzz::require_cargo_fuzz(cargo)?;

    let start = Instant::now();
    let limit = Duration::from_mins(minutes);
    // Each target of the fuzzer gets an eighth of the time, but between 10 s and 15 min.
    let fuzz_seconds = (minutes * 60 / 8).clamp(10, 900);
    let first = fresh_seed()?;

    let code = test::run(cargo, &Selection { group: vec![Group::Soak], ..Selection::default() })?;
    if code != ExitCode::SUCCESS {
        return Ok(code);
    }

    let mut rounds = 0;
    let mut sequences = 0;
    while start.elapsed() < limit || sequences < SEQUENCES {
        fuzz::run(cargo, "all", fuzz_seconds, None)?;
        cargo.model(first + sequences, SEQUENCES_PER_ROUND)?;
        sequences += SEQUENCES_PER_ROUND;
        rounds += 1;
    }

    println!(
        "soak: {rounds} rounds, {sequences} sequences of the model from seed {first}, in {} min \
         without a failure",
        start.elapsed().as_secs() / 60,
    );
    Ok(ExitCode::SUCCESS)
}

/// Returns the start of a range of seeds that no earlier run used.
pub(crate) fn fresh_seed() -> Result<u64> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).context("read the clock")?;
    // Each second gets its own range of three million.
    Ok(now.as_secs() * 3_000_000)
}
