//! The four ways of "Staging first", with the commands of the page and of the example workflows.

use std::{fs, path::Path};

use anyhow::{Context as _, Result, ensure};
use belay_suite::helms::Major;
use rstest::rstest;
use serde_json::Value;

use super::{
    bed::{Bed, read_page},
    ci::{read_example, serve_jobs, to_shell},
    stories,
};

/// The steps that the page says to remove from production's copy of a job.
const BUILD_STEPS: [&str; 3] =
    ["docker/login-action", "Look for the image of an earlier attempt", "docker/build-push-action"];

/// The name of a step, or else that of its action.
fn step_name(step: &Value) -> &str {
    let name = step["name"].as_str().or(step["uses"].as_str()).unwrap_or_default();
    name.split_once('@').map_or(name, |(action, _version)| action)
}

fn script(job: &Value, left_out: &[&str]) -> Result<String> {
    let steps = job["steps"].as_array().context("a job without steps")?;
    steps.iter().filter(|step| !left_out.contains(&step_name(step))).map(to_shell).collect()
}

/// Writes the two jobs of each way, as `WAY` and `WAY-production`.
fn write_jobs(served: &Path) -> Result<()> {
    let jobs = &read_example("github-staging")?["jobs"];
    fs::write(served.join("release"), script(&jobs["staging"], &[])?)?;
    fs::write(served.join("release-production"), script(&jobs["production"], &[])?)?;

    let page = read_page("staging")?;
    let blocks: Vec<_> = page.split("```").filter_map(|text| text.strip_prefix("sh\n")).collect();
    ensure!(blocks.len() == 2, "the page should have one block for each job of a fixed tag");
    fs::write(served.join("fixed-tag"), blocks[0])?;
    fs::write(served.join("fixed-tag-production"), blocks[1])?;

    for step in BUILD_STEPS {
        ensure!(page.contains(&format!("`{step}`")), "the page does not name {step}");
    }
    for name in ["github-image", "github-commits"] {
        let copy = script(&read_example(name)?["jobs"]["deploy"], &BUILD_STEPS)?;
        fs::write(served.join(format!("{name}-production")), copy)?;
    }
    Ok(())
}

/// The stories start production's job only after staging's has succeeded, and without a login.
#[test]
fn the_workflow_promotes_only_after_staging_and_without_a_secret() -> Result<()> {
    let workflow = read_example("github-staging")?;
    let production = &workflow["jobs"]["production"];

    assert_eq!(production["needs"], "staging");
    assert_eq!(production["if"], Value::Null);
    assert!(!production.to_string().contains("secrets."), "{production}");
    let text = workflow.to_string();
    assert_eq!(text.matches("secrets.").count(), 1, "only staging has a kubeconfig");
    assert!(!text.contains("continue-on-error"));
    Ok(())
}

#[rstest]
#[case::release("release", &[])]
#[case::fixed_tag("fixed-tag", &[])]
#[case::image("image", &["staging/commits"])]
#[case::chart("chart", &["staging/commits"])]
#[tokio::test]
async fn only_a_tested_version_reaches_production(
    #[case] way: &str,
    #[case] ending: &[&str],
) -> Result<()> {
    let served = tempfile::tempdir()?;
    let preamble = serve_jobs(served.path())?;
    write_jobs(served.path())?;

    let story = format!("staging/{way}");
    let files = [&["ci/runner", "staging/start", &story], ending].concat();
    let text = preamble + &stories::read(&files)?;

    let bed = Bed::installed().await?;
    let played = bed.play_with(&format!("promote-{way}"), &text, Major::Four, "").await;
    played.map(drop).with_context(|| format!("the story {story}\n{}", bed.trouble()))
}
