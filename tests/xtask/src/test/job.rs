//! One run of a test executable, for its tests in one group.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::{ALLOWED_VARIABLE, Component};

use super::{
    Group,
    output::{self, Failure},
};
use crate::{
    cargo::{Cargo, TestBinary},
    dist::{self, PROGRAMS_VARIABLE},
};

pub(super) struct Job {
    pub(super) group: Group,
    pub(super) name: String,
    command: Command,
    /// The number of tests that it must report. `None` if only the exit code matters.
    expected: Option<usize>,
}

pub(super) struct Finished {
    pub(super) group: Group,
    pub(super) name: String,
    pub(super) passed: usize,
    pub(super) failures: Vec<Failure>,
    /// Tests that timed out, but passed when run alone.
    pub(super) flaky: Vec<Failure>,
    pub(super) time: Duration,
    pub(super) log: PathBuf,
}

/// The tests of an executable whose names contain `filter`, by group.
pub(super) fn list(binary: &TestBinary, filter: &str) -> Result<BTreeMap<Group, Vec<String>>> {
    let output = Command::new(&binary.executable).args(["--list", filter]).output();
    let output = output.with_context(|| format!("list the tests of {}", binary.name))?;
    ensure!(output.status.success(), "list the tests of {}: {}", binary.name, output.status);
    let group = Group::of_executable(&binary.required_features)?;
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for test in String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| line.strip_suffix(": test"))
    {
        groups.entry(group.of_test(test)).or_default().push(test.to_owned());
    }
    Ok(groups)
}

impl Job {
    pub(super) fn tests(
        cargo: &Cargo,
        group: Group,
        binary: &TestBinary,
        tests: &[String],
    ) -> Result<Self> {
        let mut command = cargo.child(&binary.executable);
        // Tests that wait for servers may outnumber the cores.
        command.args((group != Group::Units).then_some("--test-threads=6"));
        // Otherwise every failed poll would capture a backtrace. Panics keep theirs.
        command.env("RUST_LIB_BACKTRACE", "0");
        command.current_dir(&binary.folder).arg("--exact").args(tests);
        if group == Group::Packages {
            let given = std::env::var_os(PROGRAMS_VARIABLE).map(PathBuf::from);
            command.env(PROGRAMS_VARIABLE, dist::programs(cargo, given)?);
        } else {
            // Only `cargo install` contacts a public host, and a debug build is slow to load the
            // system's CAs.
            command
                .env("SSL_CERT_FILE", cargo.root().join("tests/xtask/no-authority.pem"))
                .env_remove("SSL_CERT_DIR");
        }
        Ok(Self { expected: Some(tests.len()), ..Self::program(group, &binary.name, command) })
    }

    pub(super) fn program(group: Group, name: &str, mut command: Command) -> Self {
        let needed = Component::ALL.into_iter().filter(|component| group.needs(*component));
        command.env(ALLOWED_VARIABLE, needed.map(Component::name).collect::<Vec<_>>().join(","));
        Self { group, name: name.to_owned(), command, expected: None }
    }

    /// Runs it with its output in a file below `logs`.
    pub(super) fn run(self, logs: &Path) -> Result<Finished> {
        let Self { group, name, mut command, expected } = self;
        let log = logs.join(format!("{}-{}.log", group.name(), name.replace(['/', ':', ' '], "-")));
        let file = fs::create_dir_all(logs).and_then(|()| File::create(&log));
        let file = file.with_context(|| format!("create {}", log.display()))?;
        let start = Instant::now();
        let status = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).status();
        let status = status.with_context(|| format!("start {name}"))?;
        let text = fs::read(&log).with_context(|| format!("read {}", log.display()))?;
        let text = String::from_utf8_lossy(&text);
        let ((mut passed, failed), mut failures) = (output::counts(&text), output::failures(&text));
        let is_accounted_for = status.success() == (failed == 0)
            && failed == failures.len()
            && expected.is_none_or(|expected| expected == passed + failed);
        if !is_accounted_for {
            let lines: Vec<_> = text.lines().collect();
            let output = lines[lines.len().saturating_sub(20)..].join("\n");
            failures.push(Failure { test: format!("as a whole ({status})"), output });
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
            log,
        })
    }
}

impl Finished {
    /// Reruns each test that timed out. `alone` runs one test and returns whether it passed.
    pub(super) fn retry(&mut self, mut alone: impl FnMut(&str) -> Result<bool>) -> Result<()> {
        for failure in std::mem::take(&mut self.failures) {
            if failure.is_timeout() && alone(&failure.test)? {
                self.passed += 1;
                self.flaky.push(failure);
            } else {
                self.failures.push(failure);
            }
        }
        Ok(())
    }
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
    fn only_a_timeout_is_retried_and_only_once() {
        let failure = |(test, output): (&str, &str)| Failure {
            test: test.to_owned(),
            output: output.to_owned(),
        };
        let timeout = "waited 60 s for a pod; last seen: none";
        let [slow, stuck, wrong] =
            [("slow", timeout), ("stuck", timeout), ("wrong", "1 is not 2")].map(failure);
        let mut finished = Finished {
            failures: vec![slow.clone(), stuck.clone(), wrong.clone()],
            ..run("true", None)
        };
        let mut retried = Vec::new();
        let alone = |test: &str| {
            retried.push(test.to_owned());
            Ok(test != "stuck")
        };
        finished.retry(alone).unwrap();
        assert_eq!(retried, ["slow", "stuck"]);
        assert_eq!((finished.flaky, finished.failures), (vec![slow], vec![stuck, wrong]));
    }
}
