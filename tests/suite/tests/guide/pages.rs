//! The sessions of the manual and the recipes, each by itself or after the one that it builds on.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write as _},
};

use anyhow::{Context as _, Result};
use belay_suite::{
    guide::{
        SMOKE,
        manual::{FOLDERS, Section, read_pages, read_sections},
    },
    helms::Major,
};
use belay_testkit::{
    cluster::{Options, PrivateCluster},
    keda::Keda,
};
use rstest::rstest;

use super::{
    bed::{Bed, read_page},
    page::Page,
    session::top,
};

/// Sessions that reconfigure the operator. They run in this order, inside `install`.
const RECONFIGURING: &[&str] = &["notifications", "keda", "access", "migrate", "in-house"];

/// Sessions that share one installation. Each also needs a case in the test below.
const INSTALLED: &[&str] = &[
    "approve",
    "charts",
    "ci",
    "deploy",
    "git",
    "hold",
    "leave",
    "manifests",
    "pipelines",
    "policies",
    "rollback",
    "troubleshooting",
];

/// Sessions that have a test of their own. The post-renderer's tests run the last one.
const APART: &[&str] = &["install", "tutorial", "post-renderer"];

/// Commands that no page runs, with the page and the reason.
const NOT_RUN: &str = include_str!("not-run.txt");

#[rstest]
#[case("approve")]
#[case("charts")]
#[case("ci")]
#[case("deploy")]
#[case("git")]
#[case("hold")]
#[case("leave")]
#[case("manifests")]
#[case("pipelines")]
#[case("policies")]
#[case("rollback")]
#[case("troubleshooting")]
#[tokio::test]
async fn the_commands_of_a_page_do_what_it_shows(#[case] page: &str) -> Result<()> {
    Bed::installed().await?.play(page).await
}

#[tokio::test]
async fn needs_keda_from_the_installation_to_its_end() -> Result<()> {
    let private = PrivateCluster::start(Options::default()).await?;
    let bed = Bed::empty(private.cluster).await?;
    // One page covers KEDA. The others run with it present.
    let _keda = Keda::start(private.cluster).await?;
    let text = read_page("install")?;
    let (install, uninstall) = text.split_once("## Uninstall").context("find the last section")?;
    let failed = || format!("docs/guide/install.md\n{}", bed.trouble());
    bed.play_with("install", install, Major::Four, "").await.with_context(failed)?;
    for page in RECONFIGURING {
        bed.play(page).await?;
    }
    // Padded, so that errors have the page's line numbers.
    let uninstall = "\n".repeat(install.lines().count()) + uninstall;
    bed.play_with("uninstall", &uninstall, Major::Four, "").await.with_context(failed)?;
    Ok(())
}

#[test]
fn every_session_with_commands_is_run() -> Result<()> {
    let run = [RECONFIGURING, INSTALLED, &SMOKE, APART].concat();
    for (name, Section { text, .. }) in read_sections()? {
        let page = Page::read(&text, Major::Four).with_context(|| name.clone())?;
        let has_commands = page.for_each_helm || !page.steps.is_empty();
        assert_eq!(has_commands, run.contains(&name.as_str()), "{name}");
    }
    Ok(())
}

#[test]
fn every_page_is_in_its_index() -> Result<()> {
    for folder in FOLDERS {
        let index = fs::read_to_string(top(folder).join("README.md"))?;
        for Section { path, .. } in read_pages(folder)? {
            let link = path.replace(&format!("{folder}/"), "(") + ")";
            assert!(index.contains(&link), "the index lacks {path}");
        }
    }
    Ok(())
}

/// A reader cannot see hidden lines, so a page would fail for them if it needed one of those.
#[test]
fn hidden_lines_only_wait_or_play_the_outside_world() -> Result<()> {
    const HARMLESS: [&str; 11] = [
        "gh ",
        "for tag in ",
        "grep ",
        "kubectl get ",
        "kubectl release history",
        "kubectl release status ",
        "kubectl wait ",
        "members ",
        "members() ",
        "runs ",
        "runs() ",
    ];

    let mut steps = BTreeSet::new();
    for (name, Section { text, .. }) in read_sections()? {
        for major in [Major::Three, Major::Four] {
            let mut hidden = Page::read(&text, major)?.unannounced;
            hidden.retain(|command| !HARMLESS.iter().any(|start| command.starts_with(start)));
            steps.extend(hidden.iter().map(|command| format!("{name}: {command}")));
        }
    }
    assert_eq!(steps, BTreeSet::new());
    Ok(())
}

#[test]
fn the_rules_show_no_session_that_nothing_runs() -> Result<()> {
    for entry in fs::read_dir(top("docs/reference/rules"))? {
        let path = entry?.path();
        let page = Page::read(&fs::read_to_string(&path)?, Major::Four)?;
        assert_eq!(page, Page::default(), "{}", path.display());
    }
    Ok(())
}

#[test]
fn the_commands_that_are_not_run_are_these() -> Result<()> {
    let mut found = Vec::new();
    for (name, Section { text, .. }) in read_sections()? {
        let page = Page::read(&text, Major::Four)?;
        found.extend(page.not_run.iter().map(|command| format!("{name}: {command}")));
    }
    // Bypass the harness, which captures the print macros of passing tests.
    let list = format!("commands of the guide that are not run:\n{}\n", found.join("\n"));
    io::stderr().write_all(list.as_bytes()).context("show what is not run")?;
    assert_eq!(found, NOT_RUN.lines().collect::<Vec<_>>());
    Ok(())
}
