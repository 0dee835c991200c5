//! What an enumeration came to.

use std::{fmt, time::Duration};

use anyhow::{Result, ensure};

/// Findings that are printed with their traces; of the others only what they are.
const SHOWN: usize = 5;

/// What came of it.
#[derive(Debug, Default)]
pub struct Report {
    /// Its name.
    pub scenario: &'static str,
    /// Crash points or faults: one run for each.
    pub points: usize,
    /// Runs that came to their point.
    pub reached: usize,
    /// What was breached.
    pub findings: Vec<Finding>,
    /// How long all of it took.
    pub took: Duration,
}

/// A run that breached something.
#[derive(Debug, Clone)]
pub struct Finding {
    /// Its crash point.
    pub cut: String,
    /// What was breached.
    pub what: Breach,
    /// In words, with the trace.
    pub text: String,
}

/// What was breached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Breach {
    /// The run did not come to the scenario's end.
    End,
    /// It came to other objects.
    Objects,
    /// It wrote an object too often, or left a step out.
    Writes,
    /// A rule did not hold on the way.
    Rule,
}

impl Report {
    pub(super) fn add(&mut self, cut: &str, findings: &[(Breach, String)]) {
        let finding = |(what, text)| Finding { cut: cut.to_owned(), what, text };
        self.findings.extend(findings.iter().cloned().map(finding));
    }

    /// Whether nothing was breached.
    ///
    /// # Errors
    /// All of it.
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
        for (at, Finding { cut, what, text }) in findings.iter().enumerate() {
            // `cargo xtask test` never retries a test that says "broken rule".
            let class = if *what == Breach::End { "unfinished" } else { "broken rule" };
            write!(f, "\n{class} ({what:?}) after {cut}")?;
            if at < SHOWN {
                write!(f, "\n{text}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_breach_fails_and_only_a_missed_end_may_be_a_slow_machine() {
        for what in [Breach::End, Breach::Objects, Breach::Writes, Breach::Rule] {
            let mut report = Report::default();
            report.add("create releases #1", &[(what, "why".to_owned())]);
            let error = report.check().unwrap_err().to_string();
            assert!(error.ends_with("after create releases #1\nwhy"), "{error}");
            assert_eq!(error.contains("broken rule"), what != Breach::End);
        }
    }
}
