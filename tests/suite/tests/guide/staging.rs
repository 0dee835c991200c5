//! The four ways of "Staging first", each with its example workflow.

use std::fs;

use anyhow::{Context as _, Result};
use belay_suite::{
    guide::workflow::{read_example, script},
    helms::Major,
};
use rstest::rstest;
use serde_json::Value;

use super::{
    bed::{Bed, read_page},
    ci::serve_jobs,
    stories,
};

/// The stories start production's job only after staging's has succeeded, and choose its login.
#[rstest]
#[case("github-staging", 0)]
#[case("github-staging-mutable-tag", 0)]
#[case("github-staging-image", 1)]
#[case("github-staging-commits", 1)]
fn a_workflow_promotes_only_after_staging_and_keeps_the_logins_apart(
    #[case] name: &str,
    #[case] logins_of_production: usize,
) -> Result<()> {
    let workflow = read_example(name)?;
    let production = &workflow["jobs"]["production"];
    let count = |part: &Value, text: &str| part.to_string().matches(text).count();

    assert_eq!(production["needs"], "staging");
    assert_eq!(production["if"], Value::Null);
    assert_eq!(count(&workflow, "continue-on-error"), 0);
    assert_eq!(count(&workflow["jobs"]["staging"], "secrets.STAGING_KUBECONFIG"), 1);
    assert_eq!(count(production, "secrets.PRODUCTION_KUBECONFIG"), logins_of_production);
    assert_eq!(count(&workflow, "secrets."), 1 + logins_of_production);
    assert!(read_page("staging")?.contains(&format!("(../examples/ci/{name}.yaml)")));
    Ok(())
}

#[rstest]
#[case::release("release", "github-staging", &[])]
#[case::mutable_tag("mutable-tag", "github-staging-mutable-tag", &[])]
#[case::image("image", "github-staging-image", &["staging/commits"])]
#[case::chart("chart", "github-staging-commits", &["staging/commits"])]
#[tokio::test]
async fn only_a_tested_version_reaches_production(
    #[case] way: &str,
    #[case] example: &str,
    #[case] ending: &[&str],
) -> Result<()> {
    let served = tempfile::tempdir()?;
    let preamble = serve_jobs(served.path())?;
    let workflow = read_example(example)?;
    for job in ["staging", "production"] {
        fs::write(served.path().join(job), script(&workflow, job)?)?;
    }

    let story = format!("staging/{way}");
    let files = [&["ci/runner", "staging/start", &story], ending].concat();
    let text = preamble + &stories::read(&files)?;

    let bed = Bed::installed().await?;
    let played = bed.play_with(&format!("promote-{way}"), &text, Major::Four, "").await;
    played.map(drop).with_context(|| format!("the story {story}\n{}", bed.trouble()))
}
