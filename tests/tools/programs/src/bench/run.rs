//! Measures figures, and reports them against their goals.

use std::{
    env, fs,
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;

use super::{
    figure::{Figure, Measured, Outcome},
    machine::Machine,
};

/// Which figures to measure, and how to print them.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Only figures whose name starts with this, or with one of its comma-separated parts.
    pub only: Option<String>,
    /// One JSON document instead of a table.
    pub json: bool,
}

#[derive(Serialize)]
struct Report<'a> {
    figures: &'a [Outcome],
}

/// One file of raw samples.
#[derive(Serialize)]
struct Raw<'a> {
    #[serde(flatten)]
    outcome: &'a Outcome,
    #[serde(flatten)]
    measured: &'a Measured,
    machine: &'a Machine,
}

/// Refuses a build with debug assertions, whose figures say nothing about a release build.
///
/// # Errors
/// The error names the command that makes the right build.
pub fn refuse_debug_build(debug_assertions: bool) -> Result<()> {
    ensure!(!debug_assertions, "figures of a debug build mean nothing: run `cargo xtask bench`");
    Ok(())
}

/// Where raw samples are kept: `bench` in cargo's target folder.
pub fn raw_folder() -> PathBuf {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let target =
        env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace.join("target"), Into::into);
    target.join("bench")
}

/// Measures figures, keeps their raw samples in a folder, and writes the report to `out` alone.
///
/// If a figure cannot be measured, the cause goes to standard error and the others still run.
///
/// # Errors
/// When no figure is selected, or the samples or the report cannot be written.
pub fn run(figures: &[Figure], options: &Options, raw: &Path, out: &mut dyn Write) -> Result<()> {
    let prefix = options.only.as_deref().unwrap_or_default();
    let selected: Vec<_> = figures
        .iter()
        .filter(|figure| prefix.split(',').any(|part| figure.name.starts_with(part)))
        .collect();
    let names: Vec<_> = figures.iter().map(|figure| figure.name).collect();
    ensure!(
        !selected.is_empty(),
        "no figure starts with {prefix:?}; there are {}",
        names.join(", ")
    );

    fs::create_dir_all(raw).with_context(|| format!("create {}", raw.display()))?;
    let machine = Machine::look();
    let mut outcomes = Vec::new();
    let mut rows = Vec::new();
    for figure in selected {
        eprintln!("measuring {} …", figure.name);
        let path = raw.join(figure.name.replace('/', "-") + ".json");
        let measured = match figure.measure() {
            Ok(measured) => Some(measured),
            Err(error) => {
                eprintln!("{} could not be measured: {error:#}", figure.name);
                None
            }
        };

        let outcome = figure.outcome(measured.as_ref());
        match &measured {
            Some(measured) => {
                save_samples(&path, &Raw { outcome: &outcome, measured, machine: &machine })?;
            }
            None => remove_samples(&path)?,
        }
        rows.push(row(&outcome, measured.as_ref()));
        outcomes.push(outcome);
    }

    if options.json {
        serde_json::to_writer(&mut *out, &Report { figures: &outcomes })?;
        writeln!(out).context("write the report")
    } else {
        table(&rows, out).context("write the report")
    }
}

fn save_samples(path: &Path, raw: &Raw<'_>) -> Result<()> {
    let text = serde_json::to_string_pretty(raw).context("print the raw samples")? + "\n";
    fs::write(path, text).with_context(|| format!("write {}", path.display()))
}

/// Samples of an earlier run do not belong to a figure that could not be measured now.
fn remove_samples(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("remove {}", path.display()))
        }
        _ => Ok(()),
    }
}

const HEADINGS: [&str; 6] = ["FIGURE", "MEDIAN", "95 % INTERVAL", "SAMPLES", "GOAL", "MET"];

fn row(outcome: &Outcome, measured: Option<&Measured>) -> [String; 6] {
    let (median, interval) = match measured.map(|measured| measured.estimate) {
        Some(estimate) => (
            format!("{:.3} {}", estimate.median, outcome.unit),
            format!("{:.3} to {:.3}", estimate.low, estimate.high),
        ),
        None => ("–".to_owned(), "–".to_owned()),
    };

    [
        outcome.name.to_owned(),
        median,
        interval,
        measured.map_or(0, |measured| measured.samples.len()).to_string(),
        outcome.goal.clone(),
        if outcome.met { "yes" } else { "NO" }.to_owned(),
    ]
}

fn table(rows: &[[String; 6]], out: &mut dyn Write) -> std::io::Result<()> {
    let mut lines = vec![HEADINGS.map(str::to_owned)];
    lines.extend_from_slice(rows);
    let widths: [usize; 6] = std::array::from_fn(|column| {
        lines.iter().map(|line| line[column].chars().count()).max().unwrap_or_default()
    });

    for line in &lines {
        let cells: Vec<String> =
            line.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        writeln!(out, "{}", cells.join("  ").trim_end())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use anyhow::bail;
    use serde_json::{Value, json};

    use super::*;
    use crate::bench::figure::Measure;

    const FAKES: [Figure; 3] = [
        Figure {
            name: "plugin/a",
            at_most: 50.0,
            measure: Measure::Milliseconds(|| Ok(vec![Duration::from_millis(20); 5])),
        },
        Figure {
            name: "operator/b",
            at_most: 1.0,
            measure: Measure::Seconds(|| Ok(vec![Duration::from_secs(3)])),
        },
        Figure {
            name: "operator/c",
            at_most: 1.0,
            measure: Measure::Seconds(|| bail!("no server")),
        },
    ];

    fn report_of(only: Option<&str>, json: bool, raw: &Path) -> Result<String> {
        let mut out = Vec::new();
        run(&FAKES, &Options { only: only.map(str::to_owned), json }, raw, &mut out)?;
        Ok(String::from_utf8(out)?)
    }

    #[test]
    fn json_is_one_document_with_exactly_the_promised_keys() {
        let raw = tempfile::tempdir().unwrap();
        let text = report_of(None, true, raw.path()).unwrap();
        let report: Value = serde_json::from_str(&text).unwrap();
        let expected = json!({"figures": [
            {"name": "plugin/a", "value": 20.0, "unit": "ms", "goal": "at most 50 ms", "met": true},
            {"name": "operator/b", "value": 3.0, "unit": "s", "goal": "at most 1 s", "met": false},
            {"name": "operator/c", "value": null, "unit": "s", "goal": "at most 1 s", "met": false},
        ]});
        assert_eq!(report, expected);
    }

    #[test]
    fn only_figures_with_the_prefix_are_measured() {
        let raw = tempfile::tempdir().unwrap();
        let text = report_of(Some("plugin/"), true, raw.path()).unwrap();
        assert!(text.contains("plugin/a") && !text.contains("operator/"), "{text}");
    }

    #[test]
    fn a_prefix_of_no_figure_is_an_error_that_names_them() {
        let raw = tempfile::tempdir().unwrap();
        let error = report_of(Some("none"), true, raw.path()).unwrap_err().to_string();
        assert!(error.contains("plugin/a, operator/b, operator/c"), "{error}");
    }

    #[test]
    fn raw_samples_are_kept_with_the_facts_of_the_machine() {
        let raw = tempfile::tempdir().unwrap();
        fs::write(raw.path().join("operator-c.json"), "of an earlier run").unwrap();
        report_of(None, true, raw.path()).unwrap();
        let text = fs::read_to_string(raw.path().join("plugin-a.json")).unwrap();
        let kept: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(kept["samples"], json!([20.0, 20.0, 20.0, 20.0, 20.0]));
        assert_eq!((&kept["low"], &kept["high"]), (&json!(20.0), &json!(20.0)));
        for fact in ["cores", "rustc", "profile", "date"] {
            assert!(!kept["machine"][fact].is_null(), "{fact} is missing in {text}");
        }
        assert!(!raw.path().join("operator-c.json").exists());
    }

    #[test]
    fn the_table_tells_what_was_measured_and_what_was_not() {
        let raw = tempfile::tempdir().unwrap();
        let text = report_of(None, false, raw.path()).unwrap();
        let words: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split("  ").filter(|cell| !cell.is_empty()).map(str::trim).collect())
            .collect();
        assert_eq!(words[0], HEADINGS);
        let measured = ["plugin/a", "20.000 ms", "20.000 to 20.000", "5", "at most 50 ms", "yes"];
        assert_eq!(words[1], measured);
        assert_eq!(words[3], ["operator/c", "–", "–", "0", "at most 1 s", "NO"]);
    }

    #[test]
    fn a_folder_that_cannot_be_made_is_an_error() {
        let raw = tempfile::tempdir().unwrap();
        fs::write(raw.path().join("file"), "").unwrap();
        let error = report_of(None, true, &raw.path().join("file/bench")).unwrap_err().to_string();
        assert!(error.starts_with("create "), "{error}");
    }

    #[test]
    fn a_debug_build_is_refused_with_the_right_command() {
        refuse_debug_build(false).unwrap();
        let error = refuse_debug_build(true).unwrap_err().to_string();
        assert!(error.contains("`cargo xtask bench`"), "{error}");
    }
}
