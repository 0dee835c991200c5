//! The demo without a cluster: the post-renderer and `kubectl release owners` on example files.

use std::{
    fs::{self, File},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use belay_testkit::{
    helms::{OPERATOR, suite},
    programs::beside_test,
};

use super::tell;

/// The output of `kubectl get` and the rendered chart, relative to the repository root.
const LIVE: &str = "docs/examples/post-renderer/live.yaml";
const RENDERED: &str = "docs/examples/post-renderer/rendered.yaml";

pub(super) fn play() -> Result<()> {
    tell::title("Who owns the image");
    tell::say(
        "This machine can neither install nor build a cluster, so the demo uses two files. The first is a \
         Deployment that Helm installed with 1.0.0, and that Belay has updated to 1.1.0.",
    );
    tell::command(&format!("kubectl release owners -f {LIVE}"));
    let owners = run("kubectl-release", &["owners", "-f", LIVE], Stdio::null())?;
    tell::output(&owners);
    ensure!(owners.contains(OPERATOR), "it does not name {OPERATOR}");

    tell::title("The post-renderer keeps it");
    tell::say(
        "The second is what the chart renders for an upgrade: three replicas, and still 1.0.0.",
    );
    tell::command(&format!("belay --live {LIVE} < {RENDERED}"));
    let path = suite("../..").join(RENDERED);
    let rendered = fs::read_to_string(&path).with_context(|| format!("read {RENDERED}"))?;
    let output = run("belay", &["--live", LIVE], File::open(&path)?.into())?;
    tell::output(&output);

    let expected = rendered
        .replace("web:1.0.0", "web:1.1.0")
        .replace("  annotations:\n", "  annotations:\n    belay.dev/checked: no-hook\n");
    ensure!(output.contains("web:1.1.0"), "belay did not keep 1.1.0");
    ensure!(output == expected, "belay changed more than the image and its own annotation");
    tell::fact("the image is the live one, and belay.dev/checked records that belay has run");
    tell::fact("every other byte is the chart's");

    tell::title("The rest needs a cluster");
    tell::say(
        "To see both Helms, rollouts and rollbacks on real servers, install Go and run the demo again. \
         It then builds those servers once.",
    );
    Ok(())
}

/// Runs a program, shows its diagnostics, and returns its standard output.
fn run(program: &str, arguments: &[&str], input: Stdio) -> Result<String> {
    let state = tempfile::tempdir().context("make a folder for belay's report")?;
    let mut command = Command::new(beside_test(program)?);
    command.args(arguments).current_dir(suite("../..")).env("XDG_STATE_HOME", state.path());
    let output = command.stdin(input).output().with_context(|| format!("start {program}"))?;
    if !output.stderr.is_empty() {
        tell::output(&String::from_utf8_lossy(&output.stderr));
    }
    ensure!(output.status.success(), "{program} ended with {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
