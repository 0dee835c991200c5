//! One run of a test executable, for its tests in one group.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::{ALLOWED_VARIABLE, Component, Load};
use wait_timeout::ChildExt as _;

use super::{
    Group,
    executables::TestBinary,
    output::{self, Failure},
    scheduling,
};
use crate::{
    cargo::{Cargo, Profile},
    dist::{self, PROGRAMS_VARIABLE},
};

/// Stands in place of a test's name if the executable itself has failed.
pub(super) const WHOLE: &str = "as a whole";

pub(super) struct Job {
    pub(super) group: Group,
    pub(super) name: String,
    command: Command,
    /// The number of tests that it must report. `None` if only the exit code matters.
    expected: Option<usize>,
    deadline: Duration,
}

pub(super) struct Finished {
    pub(super) group: Group,
    pub(super) name: String,
    pub(super) passed: usize,
    pub(super) failures: Vec<Failure>,
    /// The tests that failed, and then passed alone.
    pub(super) flaky: Vec<Failure>,
    pub(super) time: Duration,
    /// The seconds that each test has taken.
    pub(super) times: Vec<(String, f64)>,
    pub(super) log: PathBuf,
}

/// The tests that an executable has in one group.
pub(super) struct Listed<'b> {
    pub(super) binary: &'b TestBinary,
    pub(super) group: Group,
    pub(super) tests: Vec<String>,
}

/// The tests of an executable whose names contain `filter`, by group.
pub(super) fn list<'b>(binary: &'b TestBinary, filter: &str) -> Result<Vec<Listed<'b>>> {
    let output = Command::new(&binary.executable).args(["--list", filter]).output();
    let output = output.with_context(|| format!("list the tests of {}", binary.name))?;
    ensure!(output.status.success(), "list the tests of {}: {}", binary.name, output.status);
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for test in String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| line.strip_suffix(": test"))
    {
        let group = binary.groups[0].of_test(test);
        // A run of that group alone would not build this executable, and so miss the test.
        ensure!(
            binary.groups.contains(&group),
            "{} has the test {test} of the group `{}`: add that group to its line in \
             [package.metadata.groups] of its Cargo.toml",
            binary.name,
            group.name()
        );
        groups.entry(group).or_default().push(test.to_owned());
    }
    Ok(groups.into_iter().map(|(group, tests)| Listed { binary, group, tests }).collect())
}

impl Job {
    pub(super) fn tests(
        cargo: &Cargo,
        group: Group,
        binary: &TestBinary,
        tests: &[String],
    ) -> Result<Self> {
        let mut command = cargo.child(&binary.executable);
        if group.has_cluster() {
            command.arg(format!("--test-threads={}", Load::of_this_machine().tests));
            scheduling::limit_go(&mut command);
        }
        // The tests that compile must not inherit the variable that unlocks this option.
        if !matches!(group, Group::Packages | Group::Upgrade) {
            command.env("RUSTC_BOOTSTRAP", "1").args(["-Zunstable-options", "--report-time"]);
        }
        // Otherwise every failed poll would capture a backtrace. Panics keep theirs.
        command.env("RUST_LIB_BACKTRACE", "0");
        command.current_dir(&binary.folder).arg("--exact").args(tests);
        if group == Group::Packages {
            let given = std::env::var_os(PROGRAMS_VARIABLE).map(PathBuf::from);
            command.env(PROGRAMS_VARIABLE, dist::programs(cargo, given, Profile::Release, true)?);
        } else if group != Group::Upgrade {
            // Only the tests that run cargo contact a public host, and a debug build is slow to
            // load the system's CAs.
            command
                .env("SSL_CERT_FILE", cargo.root().join("tests/tools/xtask/no-authority.pem"))
                .env_remove("SSL_CERT_DIR");
        }
        Ok(Self { expected: Some(tests.len()), ..Self::program(group, &binary.name, command) })
    }

    pub(super) fn program(group: Group, name: &str, mut command: Command) -> Self {
        let needed = Component::ALL.into_iter().filter(|component| group.needs(*component));
        command.env(ALLOWED_VARIABLE, needed.map(Component::name).collect::<Vec<_>>().join(","));
        Self { group, name: name.to_owned(), command, expected: None, deadline: group.deadline() }
    }

    /// Runs it with its output in a file below `logs`.
    pub(super) fn run(self, logs: &Path) -> Result<Finished> {
        let Self { group, name, mut command, expected, deadline } = self;
        let log = logs.join(format!("{}-{}.log", group.name(), name.replace(['/', ':', ' '], "-")));
        let file = fs::create_dir_all(logs).and_then(|()| File::create(&log));
        let file = file.with_context(|| format!("create {}", log.display()))?;

        let start = Instant::now();
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        let status = run_until(&mut command, deadline).with_context(|| format!("run {name}"))?;

        let text = fs::read(&log).with_context(|| format!("read {}", log.display()))?;
        let text = String::from_utf8_lossy(&text);
        let (mut passed, failed) = output::counts(&text);
        let mut failures = output::failures(&text);

        let is_accounted_for = status.is_some_and(|status| status.success() == (failed == 0))
            && failed == failures.len()
            && expected.is_none_or(|expected| expected == passed + failed);
        if !is_accounted_for {
            let ending = match status {
                Some(status) => status.to_string(),
                None => format!("stopped at its deadline of {} s", deadline.as_secs()),
            };
            let lines: Vec<_> = text.lines().collect();
            let output = lines[lines.len().saturating_sub(20)..].join("\n");
            failures.push(Failure { test: format!("{WHOLE} ({ending})"), output });
        } else if passed + failed == 0 {
            // A program without tests of its own counts as one.
            passed = 1;
        }
        Ok(Finished {
            group,
            name,
            passed,
            failures,
            flaky: Vec::new(),
            time: start.elapsed(),
            times: output::times(&text),
            log,
        })
    }
}

/// Returns how the program ended, or `None` if it had to be killed at the deadline. The servers of
/// a test end with it.
fn run_until(command: &mut Command, deadline: Duration) -> io::Result<Option<ExitStatus>> {
    let mut child = command.spawn()?;
    let status = child.wait_timeout(deadline)?;
    if status.is_none() {
        child.kill()?;
        child.wait()?;
    }
    Ok(status)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn run(script: &str, expected: Option<usize>) -> Finished {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        let job = Job { expected, ..Job::program(Group::Units, "script", command) };
        job.run(tempfile::tempdir().unwrap().path()).unwrap()
    }

    #[rstest]
    #[case::passes("echo 'test result: ok. 2 passed; 0 failed'", Some(2), (2, 0))]
    #[case::leaves_one_out("echo 'test result: ok. 1 passed; 0 failed'", Some(2), (1, 1))]
    #[case::exits_early("true", Some(2), (0, 1))]
    #[case::dies_late("echo 'test result: ok. 2 passed; 0 failed'; exit 1", Some(2), (2, 1))]
    #[case::a_program("true", None, (1, 0))]
    #[case::a_failing_program("false", None, (0, 1))]
    fn every_test_is_accounted_for(
        #[case] script: &str,
        #[case] expected: Option<usize>,
        #[case] counts: (usize, usize),
    ) {
        let finished = run(script, expected);
        assert_eq!((finished.passed, finished.failures.len()), counts);
    }

    #[test]
    fn an_executable_that_hangs_is_stopped_at_its_deadline() {
        let mut command = Command::new("tail");
        command.args(["-f", "/dev/null"]);
        let job = Job::program(Group::Units, "hung", command);
        let job = Job { deadline: Duration::from_millis(50), ..job };

        let finished = job.run(tempfile::tempdir().unwrap().path()).unwrap();

        let [failure] = &finished.failures[..] else { panic!("{:?}", finished.failures) };
        assert!(failure.test.contains("deadline"), "{failure:?}");
    }
}
