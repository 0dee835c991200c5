//! Lists the figures that the benchmarks measure, each with its goal, and measures them.

use std::{
    env, fs,
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;

use super::{
    control_plane::control_plane_ready_samples,
    figure::{Figure, Measure, Measured, Outcome},
    machine::Machine,
    operator, outdated,
    ownership::lookup_samples,
    plugin, post_renderer,
};

/// Every figure.
pub const FIGURES: [Figure; 58] = [
    // 1,000 look-ups on a Deployment with 20 managers of 300 fields.
    Figure {
        name: "ownership/lookup",
        at_most: 50.0,
        measure: Measure::Milliseconds(|| Ok(lookup_samples())),
    },
    // The time until a new control plane accepts pods. Its servers are installed already.
    Figure {
        name: "operator/control-plane-ready",
        at_most: 10.0,
        measure: Measure::Seconds(control_plane_ready_samples),
    },
    // 1,000 targets with 30 Releases each follow one repository, for 70 seconds after a restart.
    // The renewal of the operator's Lease is not counted.
    Figure {
        name: "operator/rest-memory",
        at_most: 60.0,
        measure: Measure::Mebibytes(operator::rest_memory),
    },
    // The peak of resident memory while the operator adopts those targets at once. The chart's
    // memory limit is higher.
    Figure {
        name: "operator/adoption-memory",
        at_most: 128.0,
        measure: Measure::Mebibytes(operator::adoption_memory),
    },
    Figure {
        name: "operator/rest-writes",
        at_most: 0.0,
        measure: Measure::Count(operator::rest_writes),
    },
    Figure {
        name: "operator/rest-cpu",
        at_most: 1.0,
        measure: Measure::PerCent(operator::rest_cpu),
    },
    Figure {
        name: "operator/polls-other-than-304",
        at_most: 5.0,
        measure: Measure::PerCent(operator::other_polls),
    },
    Figure {
        name: "operator/scrape",
        at_most: 100.0,
        measure: Measure::Milliseconds(operator::scrape),
    },
    // Only groups, culling and more updates than can roll at once wait for this.
    Figure { name: "operator/ready", at_most: 45.0, measure: Measure::Seconds(operator::ready) },
    Figure {
        name: "operator/can-deploy",
        at_most: 10.0,
        measure: Measure::Seconds(operator::can_deploy),
    },
    // From the start until a pending Rollback is applied. It does not wait for `ready`.
    Figure {
        name: "operator/can-roll-back",
        at_most: 10.0,
        measure: Measure::Seconds(operator::can_roll_back),
    },
    // The operator's CPU time per target, when one release reaches this many targets without pods.
    Figure {
        name: "operator/release-cpu-50",
        at_most: 20.0,
        measure: Measure::Milliseconds(|| operator::release_cpu(50, false)),
    },
    Figure {
        name: "operator/release-cpu-300",
        at_most: 20.0,
        measure: Measure::Milliseconds(|| operator::release_cpu(300, false)),
    },
    Figure {
        name: "operator/release-cpu-group",
        at_most: 30.0,
        measure: Measure::Milliseconds(|| operator::release_cpu(50, true)),
    },
    Figure {
        name: "operator/restart-cpu",
        at_most: 5.0,
        measure: Measure::Seconds(operator::restart_cpu),
    },
    Figure {
        name: "operator/restart-growth",
        at_most: 15.0,
        measure: Measure::Times(operator::restart_growth),
    },
    Figure {
        name: "operator/webhook-to-patched",
        at_most: 2.0,
        measure: Measure::Seconds(operator::webhook_to_patched),
    },
    Figure {
        name: "operator/deploy-to-patched",
        at_most: 2.0,
        measure: Measure::Seconds(operator::deploy_to_patched),
    },
    // From a publication to the patched Deployment, the slowest of ten. The goal is the poll
    // interval of 60 s plus 2 s.
    Figure {
        name: "operator/publish-to-patched",
        at_most: 62.0,
        measure: Measure::Seconds(operator::publish_to_patched),
    },
    Figure {
        name: "operator/pull-error-to-reverted",
        at_most: 45.0,
        measure: Measure::Seconds(operator::pull_error_to_reverted),
    },
    // 50 releases at once over 50 targets against one, from publication to healthy.
    Figure {
        name: "operator/fifty-at-once",
        at_most: 1.5,
        measure: Measure::Times(operator::fifty_at_once),
    },
    // How much the pause of an idle KEDA adds to the median time from a Release to healthy.
    Figure {
        name: "operator/pause-adds",
        at_most: 1.0,
        measure: Measure::Seconds(operator::pause_adds),
    },
    // What 1,000 ScaledObjects add to the resident memory of an operator at rest.
    Figure {
        name: "operator/scaled-objects-memory",
        at_most: 10.0,
        measure: Measure::Mebibytes(operator::scaled_objects_memory),
    },
    // What a policy and an AnalysisRun for each of 1,000 targets, and both drivers, add at rest.
    Figure {
        name: "operator/automation-memory",
        at_most: 10.0,
        measure: Measure::Mebibytes(operator::automation_memory),
    },
    // Peak memory with 100 repositories of 20,000 tags, against the same targets following GitHub.
    Figure {
        name: "operator/tags-memory",
        at_most: 15.0,
        measure: Measure::Mebibytes(operator::tags_memory),
    },
    // Resident memory at rest, with 1,000 targets that follow 200 fixed tags.
    Figure {
        name: "operator/digests-memory",
        at_most: 60.0,
        measure: Measure::Mebibytes(operator::digests_memory),
    },
    // Their requests to the registry for each tag and poll. All must be a `HEAD` of the tag.
    Figure {
        name: "operator/digests-requests",
        at_most: 1.0,
        measure: Measure::Count(operator::digests_requests),
    },
    // Their writes to the cluster during those polls.
    Figure {
        name: "operator/digests-writes",
        at_most: 0.0,
        measure: Measure::Count(operator::digests_writes),
    },
    // Among them, from a push and its webhook to the patched Deployment, the slowest of ten.
    Figure {
        name: "operator/push-to-patched",
        at_most: 2.0,
        measure: Measure::Seconds(operator::push_to_patched),
    },
    // 3,000 tags in pages of 100, from a registry that refuses more than five pages a second.
    Figure {
        name: "operator/throttled-list",
        at_most: 15.0,
        measure: Measure::Seconds(operator::throttled_list),
    },
    // 1,000 targets that wait for one window.
    Figure {
        name: "operator/window-writes",
        at_most: 0.0,
        measure: Measure::Count(operator::window_writes),
    },
    Figure {
        name: "operator/window-start",
        at_most: 10.0,
        measure: Measure::Seconds(operator::window_start),
    },
    // The default of `maxConcurrentRollouts`.
    Figure {
        name: "operator/window-rollouts",
        at_most: 10.0,
        measure: Measure::Count(operator::window_rollouts),
    },
    // 1,000 targets in groups of five at rest, against the same targets without groups.
    Figure {
        name: "operator/groups-memory",
        at_most: 5.0,
        measure: Measure::Mebibytes(operator::groups_memory),
    },
    Figure {
        name: "operator/groups-writes",
        at_most: 0.0,
        measure: Measure::Count(operator::groups_writes),
    },
    // CPU time with one target against a bare program that does one TLS GET.
    Figure {
        name: "post-renderer/one-target-cpu-ratio",
        at_most: 2.0,
        measure: Measure::Ratio(post_renderer::one_target_cpu_ratio),
    },
    Figure {
        name: "post-renderer/one-target-cpu",
        at_most: 6.0,
        measure: Measure::Milliseconds(post_renderer::one_target_cpu),
    },
    // The measurement fails if `belay` opens any connection.
    Figure {
        name: "post-renderer/no-target-cpu",
        at_most: 3.0,
        measure: Measure::Milliseconds(post_renderer::no_target_cpu),
    },
    // CPU time where only the release's record tells how Helm applies: a GET, a list by label and
    // a GET of the record, against the bare program with the same requests.
    Figure {
        name: "post-renderer/record-evidence-cpu-ratio",
        at_most: 2.0,
        measure: Measure::Ratio(post_renderer::record_evidence_cpu_ratio),
    },
    // 10 MB, 6,000 documents, 50 targets, all edited, against a bare split and 50 GETs.
    Figure {
        name: "post-renderer/large-time-ratio",
        at_most: 2.0,
        measure: Measure::Ratio(post_renderer::large_time_ratio),
    },
    Figure {
        name: "post-renderer/large-time",
        at_most: 0.25,
        measure: Measure::Seconds(post_renderer::large_time),
    },
    // Peak memory above that of an empty run, as a multiple of the input's size.
    Figure {
        name: "post-renderer/large-memory",
        at_most: 3.0,
        measure: Measure::Times(post_renderer::large_memory),
    },
    Figure {
        name: "post-renderer/binary",
        at_most: 12.0,
        measure: Measure::Mebibytes(post_renderer::binary),
    },
    Figure {
        name: "post-renderer/binary-above-bare",
        at_most: 2.0,
        measure: Measure::Mebibytes(post_renderer::binary_above_bare),
    },
    // Wall-clock time of `helm upgrade` against the same with `cat` as post-renderer.
    Figure {
        name: "post-renderer/helm3-upgrade-ratio",
        at_most: 1.05,
        measure: Measure::Ratio(post_renderer::helm3_upgrade_ratio),
    },
    Figure {
        name: "post-renderer/helm4-upgrade-ratio",
        at_most: 1.05,
        measure: Measure::Ratio(post_renderer::helm4_upgrade_ratio),
    },
    // The same with 30 followed workloads. Under Helm 3, each gets a patch in every upgrade.
    Figure {
        name: "post-renderer/helm3-many-workloads-ratio",
        at_most: 1.5,
        measure: Measure::Ratio(post_renderer::helm3_many_workloads_ratio),
    },
    Figure {
        name: "post-renderer/helm4-many-workloads-ratio",
        at_most: 1.15,
        measure: Measure::Ratio(post_renderer::helm4_many_workloads_ratio),
    },
    // The same with `--fields all`, on a chart of 60 objects. A controller owns a field in ten of
    // them.
    Figure {
        name: "post-renderer/helm3-all-fields-ratio",
        at_most: 1.15,
        measure: Measure::Ratio(post_renderer::helm3_all_fields_ratio),
    },
    Figure {
        name: "post-renderer/helm4-all-fields-ratio",
        at_most: 1.15,
        measure: Measure::Ratio(post_renderer::helm4_all_fields_ratio),
    },
    // What people use today. kustomize is measured on a tenth of the large stream: its time grows
    // with the square of the documents.
    Figure {
        name: "post-renderer/against-kubectl-and-yq",
        at_most: 0.2,
        measure: Measure::Ratio(post_renderer::against_kubectl_and_yq),
    },
    Figure {
        name: "post-renderer/against-yq-10mb",
        at_most: 0.2,
        measure: Measure::Times(post_renderer::against_yq_10mb),
    },
    Figure {
        name: "post-renderer/against-kustomize",
        at_most: 0.2,
        measure: Measure::Times(post_renderer::against_kustomize),
    },
    // To the first byte, against `kubectl get` of the same ReleaseTarget.
    Figure {
        name: "plugin/status-first-byte-ratio",
        at_most: 0.6,
        measure: Measure::Ratio(plugin::status_first_byte_ratio),
    },
    // 1,000 targets in ten namespaces, with their Deployments.
    Figure {
        name: "plugin/list-of-1000",
        at_most: 1.0,
        measure: Measure::Seconds(plugin::list_of_1000),
    },
    Figure {
        name: "plugin/dashboard-of-1000",
        at_most: 2.0,
        measure: Measure::Seconds(plugin::dashboard_of_1000),
    },
    Figure {
        name: "plugin/outdated-against-crane",
        at_most: 0.25,
        measure: Measure::Times(outdated::time_against_crane),
    },
    Figure {
        name: "plugin/outdated-memory",
        at_most: 100.0,
        measure: Measure::Mebibytes(outdated::peak_memory),
    },
];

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

    const FAKES: [Figure; 3] = [
        Figure {
            name: "ownership/a",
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
            {"name": "ownership/a", "value": 20.0, "unit": "ms", "goal": "at most 50 ms", "met": true},
            {"name": "operator/b", "value": 3.0, "unit": "s", "goal": "at most 1 s", "met": false},
            {"name": "operator/c", "value": null, "unit": "s", "goal": "at most 1 s", "met": false},
        ]});
        assert_eq!(report, expected);
    }

    #[test]
    fn only_figures_with_the_prefix_are_measured() {
        let raw = tempfile::tempdir().unwrap();
        let text = report_of(Some("ownership/"), true, raw.path()).unwrap();
        assert!(text.contains("ownership/a") && !text.contains("operator/"), "{text}");
    }

    #[test]
    fn a_prefix_of_no_figure_is_an_error_that_names_them() {
        let raw = tempfile::tempdir().unwrap();
        let error = report_of(Some("none"), true, raw.path()).unwrap_err().to_string();
        assert!(error.contains("ownership/a, operator/b, operator/c"), "{error}");
    }

    #[test]
    fn raw_samples_are_kept_with_the_facts_of_the_machine() {
        let raw = tempfile::tempdir().unwrap();
        fs::write(raw.path().join("operator-c.json"), "of an earlier run").unwrap();
        report_of(None, true, raw.path()).unwrap();
        let text = fs::read_to_string(raw.path().join("ownership-a.json")).unwrap();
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
        let measured =
            ["ownership/a", "20.000 ms", "20.000 to 20.000", "5", "at most 50 ms", "yes"];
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

    #[test]
    fn figures_are_named_after_an_area_and_once() {
        let names: Vec<_> = FIGURES.iter().map(|figure| figure.name).collect();
        for name in &names {
            let area = name.split('/').next().unwrap();
            let known = ["ownership", "post-renderer", "operator", "plugin"].contains(&area);
            assert!(known, "{name} is in no area");
            assert_eq!(names.iter().filter(|other| *other == name).count(), 1, "{name}");
        }
    }
}
