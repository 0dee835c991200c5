//! Runs a failed test once more, alone. One race then costs minutes instead of a whole run, but
//! stays visible, because its cause may be in the product.

use std::{fs, mem, time::SystemTime};

use anyhow::{Context as _, Result};

use super::{
    Group,
    job::{Finished, WHOLE},
};

/// More flaky tests than this fail a run.
pub(super) const MOST: usize = 3;

/// Moves the job's failures that pass alone to its flaky tests. The default groups get no second
/// chance, and neither does an executable that has hung or crashed.
pub(super) fn repeat_failures(
    job: &mut Finished,
    mut passes_alone: impl FnMut(&str) -> Result<bool>,
) -> Result<()> {
    if Group::DEFAULT.contains(&job.group) {
        return Ok(());
    }

    for failure in mem::take(&mut job.failures) {
        if !failure.test.starts_with(WHOLE) && passes_alone(&failure.test)? {
            job.passed += 1;
            job.flaky.push(failure);
        } else {
            job.failures.push(failure);
        }
    }

    if !job.flaky.is_empty() {
        // The next run would overwrite the only evidence.
        let now = SystemTime::UNIX_EPOCH.elapsed().context("read the clock")?;
        let kept = job.log.with_extension(format!("flaky-{}.log", now.as_secs()));
        fs::copy(&job.log, &kept).with_context(|| format!("write {}", kept.display()))?;
        job.log = kept;
    }
    Ok(())
}

pub(super) fn are_too_many(jobs: &[Finished]) -> bool {
    jobs.iter().map(|job| job.flaky.len()).sum::<usize>() > MOST
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rstest::rstest;

    use super::*;
    use crate::test::output::Failure;

    #[rstest]
    #[case::a_race(Group::Operator, &["race"], (1, 0), false)]
    #[case::a_fault(Group::Operator, &["race", "fault"], (1, 1), false)]
    #[case::a_hung_executable(Group::Operator, &["as a whole (stopped)"], (0, 1), false)]
    #[case::units(Group::Units, &["race"], (0, 1), false)]
    #[case::smoke(Group::Smoke, &["race"], (0, 1), false)]
    #[case::three(Group::Keda, &["race"; 3], (3, 0), false)]
    #[case::four(Group::Keda, &["race"; 4], (4, 0), true)]
    fn a_test_that_passes_alone_is_flaky_and_keeps_its_first_log(
        #[case] group: Group,
        #[case] failed: &[&str],
        #[case] flaky_and_failed: (usize, usize),
        #[case] too_many: bool,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("a.log");
        fs::write(&log, "first").unwrap();
        let failure = |test: &&str| Failure { test: (*test).to_owned(), output: String::new() };
        let mut job = Finished {
            group,
            name: "a".to_owned(),
            passed: 0,
            failures: failed.iter().map(failure).collect(),
            flaky: Vec::new(),
            time: Duration::ZERO,
            times: Vec::new(),
            log: log.clone(),
        };

        repeat_failures(&mut job, |test| Ok(test != "fault")).unwrap();
        fs::write(&log, "the next run").unwrap();

        assert_eq!((job.flaky.len(), job.failures.len()), flaky_and_failed);
        assert_eq!(fs::read_to_string(&job.log).unwrap() == "first", !job.flaky.is_empty());
        assert_eq!(are_too_many(&[job]), too_many);
    }
}
