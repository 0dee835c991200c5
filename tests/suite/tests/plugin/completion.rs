//! Completion, through the shim and through the real kubectl.

use std::os::unix::fs::symlink;

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_testkit::wait;
use serde_json::json;

use crate::{
    run::{Shell, program},
    scene::{Scene, release_name},
    status::healthy,
};

#[tokio::test]
async fn the_shim_offers_what_fits() -> Result<()> {
    let scene = Scene::new("offers").await?;
    healthy(&scene).await?;
    let status = json!({ "status": { "candidates": [{ "tag": "v1.9.3" }] } });
    scene.patch_target("web", json!({}), status).await?;
    let rows: [(&[&str], &str); 14] = [
        (&["rollback", "web", "--to", "1.9"], "1.9.1\t"),
        (&["deploy", "web", ""], "v1.9.3"),
        (&["st"], "status\t"),
        (&["status", "w"], "web\tghcr.io/acme/web:1.9.2"),
        (&["--color", "never", "rollback", ""], "web\t"),
        (&["hold", "web", "1.9"], "1.9.1\tweb:1.9.1, "),
        (&["status", "--context", ""], "testbed"),
        (&["status", "--cluster", ""], "testbed"),
        (&["status", "--user", ""], "testbed"),
        (&["status", "-n", "offers-"], "offers-"),
        (&["owners", "web", "--path", "image", "--expect", "hel"], "helm"),
        (&["resume", "web", "--allow", "1.9"], "1.9.1\t"),
        (&["status", "--exi"], "--exit-code"),
        (&["status", "--until", ""], "rolled-out"),
    ];
    for (words, expected) in rows {
        let answer = offers(&scene.shell()?, &[&["__complete"], words].concat(), expected).await?;
        ensure!(answer.ends_with(":4\n"), "{words:?}: {answer}");
    }

    let files = scene.shell()?.run_words(&["__complete", "values", "web", "-f", ""]).await?;
    assert_eq!(files.answer()?, ":0\n");
    Ok(())
}

/// Retries until a candidate has this prefix, because completion discards late answers.
async fn offers(shell: &Shell, words: &[&str], expected: &str) -> Result<String> {
    let what = format!("{expected:?} to be offered");
    let answer = wait::until(&what, wait::SOON, || async {
        let ran = shell.run_words(words).await.map_err(|error| error.to_string())?;
        let answer = ran.answer().map_err(|error| error.to_string())?;
        let is_there = answer.lines().any(|line| line.starts_with(expected));
        if is_there { Ok(answer) } else { Err(answer) }
    });
    Ok(answer.await?)
}

#[tokio::test]
async fn the_shim_offers_releases_in_every_spelling_of_a_flag() -> Result<()> {
    let scene = Scene::new("spelled").await?;
    healthy(&scene).await?;
    let name = release_name("web", "1.9.1");
    let shell = scene.shell()?;
    let typed = ["__complete", "rollback", "web", "--to=web-"];
    offers(&shell, &typed, &format!("--to={name}\tweb:1.9.1")).await?;
    let typed = ["__complete", "rollback", "web", "--to", ""];
    offers(&shell, &typed, &format!("{name}\t")).await?;
    Ok(())
}

#[tokio::test]
async fn a_version_that_has_never_run_is_not_offered_for_a_rollback() -> Result<()> {
    let scene = Scene::new("never-run").await?;
    healthy(&scene).await?;
    scene.release("web", "2.0.0", json!({})).await?;
    let shell = scene.shell()?;

    offers(&shell, &["__complete", "history", "web", "--diff", ""], "2.0.0\t").await?;
    let answer = offers(&shell, &["__complete", "rollback", "web", "--to", ""], "1.9.1\t").await?;
    ensure!(!answer.contains("2.0.0"), "{answer}");
    Ok(())
}

#[tokio::test]
async fn nothing_is_offered_that_a_shell_would_evaluate() -> Result<()> {
    let scene = Scene::new("evaluated").await?;
    healthy(&scene).await?;
    let tags = ["nightly-$((6*7))", "v1`true`", "v1;true", "v1*", "v2.0.0+build.4"];
    let status = json!({ "status": { "candidates": tags.map(|tag| json!({ "tag": tag })) } });
    scene.patch_target("web", json!({}), status).await?;

    let answer = offers(&scene.shell()?, &["__complete", "deploy", "web", ""], "v2.0.0+").await?;

    ensure!(!answer.contains(['$', '`', ';', '*']), "{answer}");
    Ok(())
}

#[tokio::test]
async fn a_server_that_says_nothing_keeps_nobody_waiting() -> Result<()> {
    let scene = Scene::new("patient").await?;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let server = format!("http://{}", silent.local_addr()?);
    let words = ["__complete", "status", "--server", &server, ""];
    let answer = scene.shell()?.run_words(&words).await?.answer()?;
    assert_eq!(answer, ":4\n");
    Ok(())
}

#[tokio::test]
async fn the_real_kubectl_completes_through_the_shim() -> Result<()> {
    let scene = Scene::new("kubectl").await?;
    healthy(&scene).await?;
    let folder = tempfile::tempdir()?;
    symlink(program()?, folder.path().join("kubectl-release"))?;
    symlink(program()?, folder.path().join("kubectl_complete-release"))?;
    let path = std::env::join_paths([folder.path(), "/usr/bin".as_ref(), "/bin".as_ref()])?;
    let shell = scene.shell()?;
    let tool = |words: &[&str]| -> Result<_> {
        let tool = scene.cluster.tool_as(Binary::Kubectl, &shell.kubeconfig)?;
        Ok(tool.env("PATH", &path).args(words))
    };
    wait::until("kubectl to offer the target", wait::SOON, || async {
        let done = tool(&["__complete", "release", "status", "w"])?.run().await?;
        ensure!(done.stdout.starts_with("web\t") && done.stdout.ends_with(":4\n"), "{done:?}");
        Ok(())
    })
    .await?;
    let help = tool(&["release", "status", "--help"])?.run().await?;
    ensure!(help.stdout.contains("Usage: kubectl release status"), "{help:?}");
    let status = tool(&["release", "status", "web"])?.run().await?;
    ensure!(status.stdout.starts_with("Target: "), "{status:?}");
    Ok(())
}

#[tokio::test]
async fn the_shim_that_is_printed_runs_the_program() -> Result<()> {
    let scene = Scene::new("printed").await?;
    let ran = scene.shell()?.run("completion kubectl").await?;
    ensure!(ran.stdout.starts_with("#!/bin/sh\n"), "{ran:?}");
    ensure!(ran.stdout.ends_with("exec kubectl-release __complete \"$@\"\n"), "{ran:?}");
    for shell in ["bash", "zsh", "fish", "powershell"] {
        let script = scene.shell()?.run(&format!("completion {shell}")).await?.answer()?;
        ensure!(script.contains("kubectl-release"), "{shell}");
    }
    Ok(())
}
