//! What a test run prints.

use clap::ValueEnum as _;

use super::{Group, job::Finished};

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

/// The last lines: failures, the counts, and the groups that did not run.
pub(super) fn summary(jobs: &[Finished], groups: &[Group]) {
    for job in jobs {
        for failure in &job.failures {
            println!(
                "\nFAILED: {} {}\n  {}",
                job.name,
                failure.test,
                failure.excerpt().join("\n  ")
            );
            println!("  whole output: {}", job.log.display());
        }
    }

    let passed: usize = jobs.iter().map(|job| job.passed).sum();
    let failed: usize = jobs.iter().map(|job| job.failures.len()).sum();
    println!("\n{passed} passed, {failed} failed");

    let others = Group::value_variants().iter().filter(|group| !groups.contains(group));
    let others: Vec<_> = others.map(|group| group.name()).collect();
    if !others.is_empty() {
        println!("left out: {}; to run them, add --group NAME or --all", others.join(", "));
    }
}
