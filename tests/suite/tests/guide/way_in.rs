//! The way from an empty cluster to an application of one's own, typed as the manual has it.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use belay_suite::helms::Major;
use belay_testkit::{
    cluster::{Options, PrivateCluster},
    exhaustive,
    keda::Keda,
};
use rstest::rstest;

use super::{
    bed::{Bed, read_page},
    page::{Page, Step},
    session::top,
};

/// What `cargo xtask dist --install` leaves on the reader's machine, with a shorter wait for a
/// crash.
const BUILD: &str = r#"```console
$ belay install-plugin --helm helm || true
$ sed -i 's/^env: {}/env: {BELAY_DEMO_FAIL_AFTER: 2s}/' "$CHART/values.yaml"
$ helm package "$CHART" --destination target/dist && CHART=$(echo "$PWD"/target/dist/belay-*.tgz)
```
"#;

/// The API server needs about a second to load a new admission policy, and Helm may be faster.
const CHANGES_ONLY_WHAT_HAS_ASKED: &str = r#"```console
$ operator=system:serviceaccount:belay-system:belay-operator
$ annotate="kubectl annotate deployment belay-operator -n belay-system belay.dev/repo=a/b --dry-run=server --as $operator"
$ timeout 60 sh -c "while $annotate; do :; done"
…
… the operator may change only workloads that have an annotation belay.dev/*
```
"#;

/// The part of a page from `start` up to `end`.
fn between<'t>(text: &'t str, start: &str, end: &str) -> Result<&'t str> {
    let rest = &text[text.find(start).with_context(|| format!("find {start:?}"))?..];
    Ok(&rest[..rest.find(end).with_context(|| format!("find {end:?}"))?])
}

#[rstest]
#[tokio::test]
async fn needs_keda_the_pages_lead_to_an_application_of_ones_own(
    #[values(exhaustive(Major::Three), Major::Four)] helm: Major,
) -> Result<()> {
    let readme = fs::read_to_string(top("README.md"))?;
    let installation = between(&readme, "## Install", "## Limits")?;
    let tutorial = read_page("tutorial")?;
    let guide = read_page("install")?;
    let token = between(&guide, "### Add a GitHub token", "## Check the installation")?;
    let uninstall = format!("```console\n$ {}\n```\n", between(&tutorial, "helm uninstall", "`")?);
    let story = fs::read_to_string(top("tests/suite/tests/guide/stories/readme.md"))?
        .replace("SETTINGS", between(&readme, "podAnnotations:", "\n```")?)
        .replace("CURE", between(&readme, "$ helm upgrade web", "\n")?);

    // The installation and the token may be repeated.
    let steps = [installation, installation, &tutorial, token, token, &uninstall, &story];
    let mut parts = vec![BUILD];
    parts.extend(steps.into_iter().flat_map(|step| [step, CHANGES_ONLY_WHAT_HAS_ASKED]));

    let private = PrivateCluster::start(Options::default()).await?;
    let _keda = Keda::start(private.cluster).await?;
    let bed = Bed::empty(private.cluster).await?;
    bed.play_parts("readme", &parts, helm, "").await.map(drop).with_context(|| bed.trouble())
}

#[test]
fn all_pages_install_and_upgrade_belay_in_the_readmes_way() -> Result<()> {
    let readme = fs::read_to_string(top("README.md"))?;
    let guide = read_page("install")?;
    let installation = Page::read(between(&readme, "## Install", "## Limits")?, Major::Four)?.steps;
    let of_guide = Page::read(between(&guide, "### Install the chart", "### Add")?, Major::Four)?;

    let commands: Vec<_> = installation.iter().filter_map(Step::command).collect();
    assert_eq!(of_guide.steps.iter().filter_map(Step::command).collect::<Vec<_>>(), commands);

    let helm = commands.last().context("the README has no command")?;
    for entry in fs::read_dir(top("docs/guide"))?.chain(fs::read_dir(top("docs/recipes"))?) {
        let path = entry?.path();
        for line in fs::read_to_string(&path)?.lines() {
            let is_about_belay = line.contains("helm ") && line.contains("$CHART");
            let is_the_same = line.replace(" -f belay.yaml", "").ends_with(helm);
            ensure!(!is_about_belay || is_the_same, "{}: {line}", path.display());
        }
    }
    Ok(())
}
