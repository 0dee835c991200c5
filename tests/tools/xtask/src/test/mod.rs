//! `cargo xtask test`: provides the servers, builds the tests, runs the chosen groups.

mod examples;
mod executables;
mod groups;
mod job;
mod output;
mod report;

use std::{path::Path, process::ExitCode, sync::Mutex, thread};

use anyhow::{Result, anyhow, ensure};
use belay_components::Component;
use clap::ValueEnum as _;

pub(crate) use self::groups::Group;
use self::{
    executables::TestBinary,
    job::{Finished, Job},
};
use crate::{
    cargo::{Cargo, Profile},
    cross, downloads,
};

/// Executables whose exhaustive tests run before all others, one at a time. The post-renderer's
/// tests keep the machine so busy that other tests would miss their deadlines. The other two give
/// the operator only seconds to renew its Lease, or to work before it is killed.
const ALONE: [&str; 3] =
    ["tests/suite:post_renderer", "tests/suite:crashes", "tests/tools/programs:kills"];

/// The crates whose tests start first, because a core would be idle if they started last. Those of
/// the engine take longest, and the others wait for timeouts.
const SLOW: [&str; 3] = ["operator/engine", "operator/adapters", "operator/registry"];

/// Seconds that each fuzz target gets at least.
const FUZZ_SECONDS: &str = "20";

/// What to run.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Selection {
    /// Only these groups. Default: units and smoke.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(crate) group: Vec<Group>,
    /// Every group. Needs Go and npm.
    #[arg(long, conflicts_with = "group")]
    pub(crate) all: bool,
    /// Leaves out these groups.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(crate) except: Vec<Group>,
    /// Only tests whose name contains this.
    #[arg(long)]
    pub(crate) filter: Option<String>,
}

impl Selection {
    fn groups(&self) -> Vec<Group> {
        let chosen = match &self.group[..] {
            [] if self.all => Group::value_variants(),
            [] => &Group::DEFAULT,
            chosen => chosen,
        };
        chosen.iter().copied().filter(|group| !self.except.contains(group)).collect()
    }
}

fn needed_by(groups: &[Group]) -> Vec<Component> {
    let mut needed = Component::ALL.to_vec();
    needed.retain(|component| groups.iter().any(|group| group.needs(*component)));
    needed
}

/// Installs or builds what these groups need.
pub(crate) fn provide(cargo: &Cargo, groups: &[Group]) -> Result<()> {
    if groups.contains(&Group::Openapi) {
        cargo.components().github_description()?;
    }
    Ok(cargo.components().ensure(&needed_by(groups))?)
}

/// Runs tests and prints a table; the exit code says whether all passed.
pub(crate) fn run(cargo: &Cargo, selection: &Selection) -> Result<ExitCode> {
    let groups = &selection.groups();
    if *groups == Group::DEFAULT && selection.filter.is_none() {
        eprintln!(
            "On two cores, these tests take 4 to 8 minutes after the demo, or twice that alone."
        );
    }

    let needed = needed_by(groups);
    // If Go is missing, say so before the long compilation.
    cargo.components().to_build(&needed)?;
    let binaries = downloads::during(cargo, &needed, || executables::build(cargo, groups))?;
    provide(cargo, groups)?;

    let logs = cargo.components().cache().root().join("test-output");
    let is_alone = |job: &Job| job.group == Group::Exhaustive && ALONE.contains(&&*job.name);
    let (alone, shared) = jobs(cargo, &binaries, selection)?.into_iter().partition(is_alone);
    report::heading();
    let mut finished = run_all(alone, 1, &logs)?;
    finished.extend(run_all(shared, lanes(groups), &logs)?);
    report::summary(&finished, groups);

    if finished.iter().any(|job| !job.failures.is_empty()) {
        return Ok(ExitCode::FAILURE);
    }
    ensure!(!finished.is_empty(), "no test ran: check --filter, or add --all");
    if selection.filter.is_none() {
        require_tests_in_each(groups, &finished)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn jobs(cargo: &Cargo, binaries: &[TestBinary], selection: &Selection) -> Result<Vec<Job>> {
    let mut jobs = Vec::new();
    for binary in binaries {
        let groups = job::list(binary, selection.filter.as_deref().unwrap_or_default())?;
        for (group, tests) in groups.iter().filter(|(group, _)| selection.groups().contains(group))
        {
            jobs.push(Job::tests(cargo, *group, binary, tests)?);
        }
    }

    if selection.filter.is_none() {
        if selection.groups().contains(&Group::Units) {
            let command = examples::command(cargo)?;
            jobs.push(Job::program(Group::Units, "documentation examples", command));
        }
        if selection.groups().contains(&Group::Cross) {
            jobs.extend(
                cross::checks(cargo)?
                    .map(|(name, command)| Job::program(Group::Cross, name, command)),
            );
        }
        if selection.groups().contains(&Group::Exhaustive) {
            // Use the debug profile, which is built anyway.
            let mut fuzz = cargo.program("fuzz", Profile::Debug)?;
            fuzz.args(["all", "--seconds", FUZZ_SECONDS, "--seed", "1"]);
            jobs.push(Job::program(Group::Exhaustive, "fuzzing", fuzz));
        }
    }

    jobs.sort_by_key(|job| (job.group, SLOW.map(|folder| job.name.starts_with(folder))));
    Ok(jobs)
}

/// How many executables run at once. With three, two cores stay busy while one executable only
/// waits. Some groups load the machine more, so that their tests would miss their deadlines.
fn lanes(groups: &[Group]) -> usize {
    let is_heavy = |group: &Group| matches!(group, Group::Operator | Group::Exhaustive);
    if groups.iter().any(is_heavy) { 2 } else { 3 }
}

/// Takes jobs from the end, so that the short unit tests run beside the last long job.
fn run_all(jobs: Vec<Job>, lanes: usize, logs: &Path) -> Result<Vec<Finished>> {
    let queue = Mutex::new(jobs);
    let lane = || -> Result<Vec<_>> {
        let jobs = std::iter::from_fn(|| queue.lock().ok()?.pop());
        jobs.map(|job| job.run(logs).inspect(report::row)).collect()
    };

    thread::scope(|scope| {
        let mut finished = Vec::new();
        for lane in (0..lanes).map(|_| scope.spawn(lane)).collect::<Vec<_>>() {
            finished.extend(lane.join().map_err(|_| anyhow!("the test runner panicked"))??);
        }
        Ok(finished)
    })
}

/// Fails if a group ran no test. That happens when its tests were renamed out of it by mistake.
fn require_tests_in_each(groups: &[Group], finished: &[Finished]) -> Result<()> {
    for group in groups {
        let has_run = finished.iter().any(|job| job.group == *group && job.passed > 0);
        ensure!(
            has_run,
            "the group `{}` ran no test: check the names of its tests, and \
             [package.metadata.groups] in their Cargo.toml",
            group.name()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{path::PathBuf, time::Duration};

    use super::*;

    #[test]
    fn a_group_that_ran_no_test_fails() {
        let finished = [Finished {
            group: Group::Units,
            name: "crate".to_owned(),
            passed: 3,
            failures: Vec::new(),
            time: Duration::ZERO,
            log: PathBuf::new(),
        }];

        require_tests_in_each(&[Group::Units], &finished).unwrap();
        let error = require_tests_in_each(&[Group::Units, Group::Keda], &finished).unwrap_err();
        assert!(error.to_string().contains("`keda` ran no test"), "{error}");
    }
}
