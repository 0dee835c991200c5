//! The operator's pod gets a new image of the same version, while a release bakes.
//!
//! Both images have today's operator, and differ only in the commit that it reports. The group
//! `upgrade` tests an upgrade from earlier code.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf, process::Command};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::programs::beside_test;
use belay_testkit::{cluster::real_node::RealNode, fate::Fate, wait};

use crate::{
    app::{App, TIMEOUT},
    images::Images,
};

pub(crate) const NAME: &str = "upgrade";
const EARLIER: &str = "0123456789ab";

/// The commit of the operator beside this test.
fn commit() -> Result<String> {
    let output = Command::new(beside_test("belay-operator")?).arg("--version").output()?;
    let text = String::from_utf8(output.stdout)?;
    let first = concat!("belay-operator ", env!("CARGO_PKG_VERSION"), "\ncommit ");
    let commit = text.trim().strip_prefix(first).filter(|hash| hash.len() == EARLIER.len());
    commit.map(str::to_owned).with_context(|| format!("build in a clone, with git: {text}"))
}

/// A copy of that operator with another commit. Compiling a second one would take minutes.
pub(crate) fn with_another_commit(node: &RealNode) -> Result<PathBuf> {
    let mut bytes = fs::read(beside_test("belay-operator")?)?;
    let places: Vec<_> = memchr::memmem::find_iter(&bytes, &commit()?).collect();
    for place in places {
        bytes[place..place + EARLIER.len()].copy_from_slice(EARLIER.as_bytes());
    }
    let file = node.cluster.run().folder().join("belay-operator");
    fs::write(&file, bytes)?;
    fs::set_permissions(&file, fs::Permissions::from_mode(0o755))?;
    Ok(file)
}

pub(crate) async fn play(node: &RealNode, images: &Images<'_>, namespace: &str) -> Result<()> {
    let app = App::install(node, images, NAME, |_| {}).await?;
    let bake = async |time: &str| {
        let bake = format!("belay.dev/bake={time}");
        app.kubectl(&["annotate", "--overwrite", "deployment/web", &bake], "").await
    };
    bake("1h").await?;
    app.publish(images, "v1.1.0", Fate::Ready).await?;
    let baking = app.condition("Healthy", |healthy| healthy.reason == "Baking").await?;
    let history = "jsonpath={..generation} {..activations[*].startTime}";
    let history = ["get", "deployments,releases,rollbacks", "--output", history];
    let before = app.kubectl(&history, "").await?;
    for (verb, warning) in [("version", "different builds"), ("doctor", "another build")] {
        let said = plugin(node, verb).await?;
        ensure!(said.contains(warning) && said.contains(EARLIER), "{said}");
    }

    let chart = images.load_operator(beside_test("belay-operator")?).await?;
    let helm = node.cluster.tool(Binary::Helm4)?.args(["upgrade", "belay"]).arg(chart);
    let helm = helm.args(["--namespace", namespace, "--reset-then-reuse-values"]);
    helm.args(["--wait", "--timeout=4m"]).ok().await?;
    let leads = format!("/belay-operator)\n  commit:    {}", commit()?);
    wait::until("the new build to lead", TIMEOUT, || async {
        let said = plugin(node, "version").await?;
        ensure!(said.contains(&leads) && !said.contains("warning"), "{said}");
        Ok(())
    })
    .await?;
    let said = plugin(node, "doctor").await?;
    ensure!(!said.contains("RL004"), "{said}");
    let resumed = app.condition("Healthy", |healthy| healthy.reason == "Baking").await?;
    assert_eq!(resumed.last_transition_time, baking.last_transition_time);
    assert_eq!(app.kubectl(&history, "").await?, before);

    bake("5s").await?;
    app.condition("Healthy", |healthy| healthy.status == "True").await?;
    app.ready("Ready").await
}

async fn plugin(node: &RealNode, verb: &str) -> Result<String> {
    let mut plugin = tokio::process::Command::new(beside_test("kubectl-release")?);
    let output =
        plugin.arg(verb).env("KUBECONFIG", node.cluster.admin_kubeconfig()).output().await?;
    Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
}
