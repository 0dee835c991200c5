//! `cargo xtask test`: provides the servers, builds the tests, runs the chosen groups.

mod executables;
mod flaky;
mod groups;
mod job;
mod output;
mod record;
mod report;
mod scheduling;
mod tier;

use std::{path::Path, process::ExitCode, sync::Mutex, thread, time::Duration};

use anyhow::{Result, anyhow, ensure};
use belay_components::{Component, Load};

pub(crate) use self::groups::Group;
use self::{
    executables::TestBinary,
    job::{Finished, Job, Listed},
    record::Record,
    tier::{FirstTier, Tier},
};
use crate::{cargo::Cargo, cross, downloads};

/// Executables whose long tests run before all others, one at a time. The post-renderer's
/// tests keep the machine so busy that other tests would miss their deadlines. The other two give
/// the operator only seconds to renew its Lease, or to work before it is killed.
const ALONE: [&str; 3] =
    ["tests/suite:post_renderer", "tests/suite:crashes", "tests/tools/programs:kills"];

/// The crates whose tests start first, because a core would be idle if they started last. Those of
/// the engine take longest, and the others wait for timeouts.
const SLOW: [&str; 3] = ["operator/engine", "operator/adapters", "operator/registry"];

/// The executable that starts before all others. Its last stories mostly wait, so other tests must
/// be left to run beside them.
const LONGEST: &str = "tests/suite:guide";

/// What to run.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Selection {
    /// Only these groups. Default: units and smoke.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(crate) group: Vec<Group>,
    /// Every group except `soak` that has not yet passed on the present files. So you can stop it,
    /// and continue later. Needs Go and npm.
    #[arg(long, conflicts_with = "group")]
    pub(crate) all: bool,
    /// Only the tests of this tier of CI. Without `--group`, in all groups of that tier.
    #[arg(long, value_enum, conflicts_with = "all")]
    pub(crate) tier: Option<Tier>,
    /// Leaves out these groups.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(crate) except: Vec<Group>,
    /// Only tests whose name contains this.
    #[arg(long)]
    pub(crate) filter: Option<String>,
}

impl Selection {
    fn groups(&self) -> Vec<Group> {
        let mut groups = match &self.group[..] {
            [] if self.all => Group::all(),
            [] => self.tier.map_or_else(|| Group::DEFAULT.to_vec(), Tier::groups),
            chosen => chosen.to_vec(),
        };
        groups.retain(|group| !self.except.contains(group));
        groups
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
    let mut groups = selection.groups();
    let filter = selection.filter.as_deref();
    if groups == Group::DEFAULT && filter.is_none() {
        eprintln!(
            "On two cores, these tests take 4 to 8 minutes after the demo, or twice that alone."
        );
    }

    // A filter or a tier leaves tests out, so its run says nothing about a group.
    let runs_whole_groups = filter.is_none() && selection.tier.is_none();
    let record = if runs_whole_groups { open_record(cargo) } else { None };
    if selection.all
        && let Some(record) = &record
    {
        let passed = record.passed()?;
        report::progress(&passed, &record.file());
        groups.retain(|group| !passed.contains_key(group));
        if groups.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }
    }

    let finished = run_groups(cargo, &groups, selection, record.as_ref())?;
    report::slowest(&finished);
    report::summary(&finished);
    if let Some(record) = &record {
        report::progress(&record.passed()?, &record.file());
    }

    if finished.iter().any(|job| !job.failures.is_empty()) {
        return Ok(ExitCode::FAILURE);
    }
    ensure!(!flaky::are_too_many(&finished), "more than {} tests were flaky", flaky::MOST);
    ensure!(!finished.is_empty(), "no test ran: check --filter, or add --all");
    // The first tier may have all tests of a small group.
    if filter.is_none() && selection.tier != Some(Tier::Second) {
        require_tests_in_each(&groups, &finished)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The tests also run without Git, for example in a downloaded archive.
fn open_record(cargo: &Cargo) -> Option<Record> {
    let components = cargo.components();
    let open = || -> Result<Record> {
        let kubernetes = components.version(Component::Kubernetes)?;
        Record::open(cargo.root(), &components.cache().root().join("test-results"), &kubernetes)
    };
    open().inspect_err(|error| eprintln!("note: the results are not recorded: {error:#}")).ok()
}

fn run_groups(
    cargo: &Cargo,
    groups: &[Group],
    selection: &Selection,
    record: Option<&Record>,
) -> Result<Vec<Finished>> {
    let needed = needed_by(groups);
    // If Go is missing, say so before the long compilation.
    cargo.components().to_build(&needed)?;
    let binaries = downloads::during(cargo, &needed, || executables::build(cargo, groups))?;
    provide(cargo, groups)?;

    let jobs = jobs(cargo, &binaries, groups, selection)?;
    let planned: Vec<_> = jobs.iter().map(|job| job.group).collect();
    let logs = cargo.components().cache().root().join("test-output");
    let finished = Mutex::new(Vec::new());

    // A group is recorded as soon as its last job ends, because the run may be stopped at any time.
    let run_job = |job: Job| -> Result<()> {
        let job = job.run(&logs)?;
        let group = job.group;
        report::row(&job);

        let mut finished = finished.lock().map_err(|_| anyhow!("the test runner panicked"))?;
        finished.push(job);
        let of_group: Vec<_> = finished.iter().filter(|job| job.group == group).collect();
        let is_complete = of_group.len() == planned.iter().filter(|other| **other == group).count();
        match record {
            Some(record) if is_complete => record.add(group, time_if_passed(&of_group)),
            _ => Ok(()),
        }
    };

    let is_alone = |job: &Job| {
        let is_long = matches!(job.group, Group::Exhaustive | Group::Soak);
        // A browser takes two cores while it starts.
        job.group == Group::Browser || (is_long && ALONE.contains(&&*job.name))
    };
    let (alone, shared) = jobs.into_iter().partition(is_alone);
    scheduling::prefer_throughput();
    report::heading();
    run_all(alone, 1, run_job)?;
    run_all(shared, lanes(groups), run_job)?;

    let mut finished = finished.into_inner().map_err(|_| anyhow!("the test runner panicked"))?;
    repeat_failures(cargo, &binaries, &mut finished, &logs)?;
    if let Some(record) = record
        && !flaky::are_too_many(&finished)
    {
        for repeated in finished.iter().filter(|job| !job.flaky.is_empty()) {
            let of_group: Vec<_> =
                finished.iter().filter(|job| job.group == repeated.group).collect();
            record.add(repeated.group, time_if_passed(&of_group))?;
        }
    }
    Ok(finished)
}

fn repeat_failures(
    cargo: &Cargo,
    binaries: &[TestBinary],
    finished: &mut [Finished],
    logs: &Path,
) -> Result<()> {
    for job in finished {
        let Some(binary) = binaries.iter().find(|binary| binary.name == job.name) else { continue };
        let group = job.group;
        flaky::repeat_failures(job, |test| {
            println!("running again, alone: {} {test}", binary.name);
            let alone = Job::tests(cargo, group, binary, &[test.to_owned()])?;
            Ok(alone.run(&logs.join("alone"))?.failures.is_empty())
        })?;
    }
    Ok(())
}

/// The sum of the jobs' times, unless one of them has failed.
fn time_if_passed(jobs: &[&Finished]) -> Option<Duration> {
    jobs.iter().map(|job| job.failures.is_empty().then_some(job.time)).sum()
}

fn jobs(
    cargo: &Cargo,
    binaries: &[TestBinary],
    groups: &[Group],
    selection: &Selection,
) -> Result<Vec<Job>> {
    let filter = selection.filter.as_deref();
    let mut listed = Vec::new();
    for binary in binaries {
        listed.extend(job::list(binary, filter.unwrap_or_default())?);
    }

    if let Some(tier) = selection.tier {
        let first_tier = FirstTier::read(cargo.root())?;
        // With fewer groups or a filter, some of the list's tests are missing anyway.
        if groups == tier.groups() && filter.is_none() {
            first_tier.check(&listed)?;
        }
        for Listed { binary, group, tests } in &mut listed {
            tests.retain(|test| first_tier.tier_of(&binary.name, *group, test) == tier);
        }
    }

    let mut jobs = Vec::new();
    for Listed { binary, group, tests } in listed {
        if groups.contains(&group) && !tests.is_empty() {
            jobs.push(Job::tests(cargo, group, binary, &tests)?);
        }
    }

    if filter.is_none() {
        if groups.contains(&Group::Examples) {
            let mut examples = cargo.command();
            examples.args(["test", "--workspace", "--locked", "--doc"]);
            jobs.push(Job::program(Group::Examples, "documentation examples", examples));
        }
        if groups.contains(&Group::Cross) {
            jobs.push(Job::program(Group::Cross, cross::NAME, cross::command(cargo)?));
        }
    }

    jobs.sort_by_key(|job| {
        (job.name == LONGEST, job.group, SLOW.map(|folder| job.name.starts_with(folder)))
    });
    Ok(jobs)
}

/// How many executables run at once.
fn lanes(groups: &[Group]) -> usize {
    let load = Load::of_this_machine();
    let is_heavy = |group: &Group| *group != Group::Smoke && group.has_cluster();
    if groups.iter().any(is_heavy) { load.heavy_executables } else { load.light_executables }
}

fn run_all(jobs: Vec<Job>, lanes: usize, run_job: impl Fn(Job) -> Result<()> + Sync) -> Result<()> {
    let queue = Mutex::new(jobs);
    let run_lane = |lane: usize| {
        std::iter::from_fn(|| take_next(&mut *queue.lock().ok()?, lane)).try_for_each(&run_job)
    };

    thread::scope(|scope| {
        let threads: Vec<_> = (0..lanes).map(|lane| scope.spawn(move || run_lane(lane))).collect();
        for thread in threads {
            thread.join().map_err(|_| anyhow!("the test runner panicked"))??;
        }
        Ok(())
    })
}

/// Takes jobs from the end, so that the short unit tests run beside the last long job. The first
/// lane leaves the jobs that mostly wait to the others, or the processor would be idle.
fn take_next(jobs: &mut Vec<Job>, lane: usize) -> Option<Job> {
    let mostly_waits =
        |job: &Job| job.group == Group::Keda || job.name.starts_with("operator/adapters");

    match jobs.iter().rposition(|job| !mostly_waits(job)) {
        Some(busy) if lane == 0 => Some(jobs.remove(busy)),
        _ => jobs.pop(),
    }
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
    use std::{path::PathBuf, process::Command};

    use super::*;

    #[test]
    fn the_first_lane_takes_a_waiting_job_only_if_no_other_is_left() {
        let groups = [Group::Operator, Group::Keda, Group::Keda];
        let mut jobs = groups.map(|group| Job::program(group, "job", Command::new("true"))).into();

        let taken = [1, 0, 0, 0].map(|lane| take_next(&mut jobs, lane).map(|job| job.group));

        assert_eq!(taken, [Some(Group::Keda), Some(Group::Operator), Some(Group::Keda), None]);
    }

    #[test]
    fn a_group_that_ran_no_test_fails() {
        let finished = [Finished {
            group: Group::Units,
            name: "crate".to_owned(),
            passed: 3,
            failures: Vec::new(),
            flaky: Vec::new(),
            time: Duration::ZERO,
            times: Vec::new(),
            log: PathBuf::new(),
        }];

        require_tests_in_each(&[Group::Units], &finished).unwrap();
        let error = require_tests_in_each(&[Group::Units, Group::Keda], &finished).unwrap_err();
        assert!(error.to_string().contains("`keda` ran no test"), "{error}");
    }
}
