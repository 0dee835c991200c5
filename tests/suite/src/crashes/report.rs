//! The result of a crash enumeration or a fault matrix.

use std::{fmt, time::Duration};

use anyhow::{Result, ensure};

/// How many findings are printed with their traces. The others get only a summary.
const SHOWN: usize = 5;

#[derive(Debug, Default)]
pub struct Report {
    pub scenario: &'static str,
    /// Crash points or faults: one run for each.
    pub points: usize,
    /// Runs that reached their crash point or fault.
    pub reached: usize,
    pub findings: Vec<Finding>,
    pub took: Duration,
}

/// A run that failed a check.
#[derive(Debug, Clone)]
pub struct Finding {
    /// Its crash point.
    pub cut: String,
    pub what: Breach,
    /// A description, with the trace.
    pub text: String,
}

/// The check that a run failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Breach {
    /// The run did not finish the scenario.
    End,
    /// The final objects differ from the reference run's.
    Objects,
    /// The operator wrote an object too often, or skipped a step.
    Writes,
    /// An invariant was violated during the run.
    Rule,
}

impl Report {
    pub fn add(&mut self, cut: &str, findings: &[(Breach, String)]) {
        let finding = |(what, text)| Finding { cut: cut.to_owned(), what, text };
        self.findings.extend(findings.iter().cloned().map(finding));
    }

    /// Fails with all findings, if there are any.
    pub fn check(&self) -> Result<()> {
        ensure!(self.findings.is_empty(), "{self}");
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { scenario, points, reached, findings, took } = self;
        write!(
            f,
            "{scenario}: reached {reached} of {points} points in {} s, {} findings",
            took.as_secs(),
            findings.len()
        )?;

        for (index, Finding { cut, what, text }) in findings.iter().enumerate() {
            // `cargo xtask test` never retries a test that says "broken rule".
            let class = if *what == Breach::End { "unfinished" } else { "broken rule" };
            write!(f, "\n{class} ({what:?}) after {cut}")?;
            if index < SHOWN {
                write!(f, "\n{text}")?;
            }
        }
        Ok(())
    }
}
