//! What a test run prints.

use std::{collections::BTreeMap, path::Path, time::Duration};

use super::{Group, job::Finished};

/// How many of the slowest tests are named. The output of each executable has all times.
const SLOWEST: usize = 10;

pub(super) fn heading() {
    println!(
        "\n{:<14} {:<34} {:>6} {:>6} {:>9}",
        "GROUP", "EXECUTABLE", "PASSED", "FAILED", "TIME"
    );
}

pub(super) fn row(job: &Finished) {
    let Finished { group, name, passed, failures, time, .. } = job;
    println!(
        "{:<14} {name:<34} {passed:>6} {:>6} {:>7.1} s",
        group.name(),
        failures.len(),
        time.as_secs_f64()
    );
}

pub(super) fn slowest(jobs: &[Finished]) {
    let mut tests = Vec::new();
    for job in jobs {
        tests.extend(job.times.iter().map(|(test, seconds)| (*seconds, &job.name, test)));
    }
    tests.sort_by(|(left, ..), (right, ..)| right.total_cmp(left));

    println!("\nThe slowest tests, with the time that they have waited for others:");
    for (seconds, executable, test) in tests.iter().take(SLOWEST) {
        println!("{seconds:>7.1} s  {executable} {test}");
    }
}

/// The flaky tests, the failures and the counts.
pub(super) fn summary(jobs: &[Finished]) {
    for job in jobs {
        let flaky = job.flaky.iter().map(|failure| ("FLAKY (it passed alone)", failure));
        let failed = job.failures.iter().map(|failure| ("FAILED", failure));
        for (result, failure) in flaky.chain(failed) {
            println!("\n{result}: {} {}", job.name, failure.test);
            println!("  {}", failure.excerpt().join("\n  "));
            println!("  whole output: {}", job.log.display());
        }
    }

    let passed: usize = jobs.iter().map(|job| job.passed).sum();
    let failed: usize = jobs.iter().map(|job| job.failures.len()).sum();
    println!("\n{passed} passed, {failed} failed");

    let flaky: usize = jobs.iter().map(|job| job.flaky.len()).sum();
    if flaky > 0 {
        println!("{flaky} flaky: find the cause of each, because it may be in the product");
    }
}

/// Which groups have passed on the present files, in this run or an earlier one, and which are
/// missing.
pub(super) fn progress(passed: &BTreeMap<Group, Duration>, record: &Path) {
    if !passed.is_empty() {
        let groups =
            passed.iter().map(|(group, time)| format!("{} ({}s)", group.name(), time.as_secs()));
        println!("passed on these files: {}", groups.collect::<Vec<_>>().join(", "));
        println!("  recorded in {}", record.display());
    }

    let missing = Group::all().into_iter().filter(|group| !passed.contains_key(group));
    let missing: Vec<_> = missing.map(Group::name).collect();
    if missing.is_empty() {
        println!("no group is missing");
    } else {
        println!("missing: {}; `cargo xtask test --all` runs them", missing.join(", "));
    }
}
