//! A new user: an empty home folder, kubectl, one Helm, and a cluster.

use std::{fs, os::unix::fs::symlink, path::Path};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_dist::Platform;
use belay_suite::helms::{self, Major, OPERATOR};
use belay_testkit::Cluster;
use tempfile::TempDir;
use tokio::process::Command;

use crate::packed::ok;

pub(crate) struct Home<'c> {
    cluster: &'c Cluster,
    folder: TempDir,
    tools: TempDir,
}

impl<'c> Home<'c> {
    pub(crate) fn new(cluster: &'c Cluster, major: Major) -> Result<Self> {
        let tools = tempfile::tempdir()?;
        for (name, binary) in [("helm", major.binary()), ("kubectl", Binary::Kubectl)] {
            symlink(cluster.components().binary(binary)?, tools.path().join(name))?;
        }
        Ok(Self { cluster, folder: tempfile::tempdir()?, tools })
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// The folder with this user's Helm and kubectl.
    pub(crate) fn tools(&self) -> &Path {
        self.tools.path()
    }

    /// Runs commands in a folder, up to the first that fails.
    pub(crate) async fn run(&self, folder: &Path, commands: &str) -> Result<String> {
        let home = self.path().display();
        let tools = self.tools.path().display();
        let mut shell = Command::new("/bin/sh");
        shell
            .env_clear()
            .env("HOME", self.path())
            .env("KUBECONFIG", self.cluster.admin_kubeconfig());
        shell.env("PATH", format!("{home}/.local/bin:{tools}:/usr/bin:/bin"));
        ok(shell.current_dir(folder).args(["-euc", commands])).await
    }

    /// `helm upgrade` must keep an image that the operator has set. Returns the namespace.
    pub(crate) async fn upgrade_keeps_the_image(&self) -> Result<String> {
        const LIVE: &str = "registry.example/hello:1.4.2";
        let namespace = self.cluster.namespace("home").await?;
        let commands = format!(
            "helm -n {namespace} install web ./hello --no-hooks --post-renderer belay
             kubectl -n {namespace} set image deployment/web app={LIVE} --field-manager {OPERATOR}
             helm -n {namespace} upgrade web ./hello --no-hooks --post-renderer belay
             kubectl -n {namespace} get deployment/web -o jsonpath={{.spec..image}}"
        );
        let said = self.run(&helms::suite("charts"), &commands).await?;
        ensure!(said.contains("REVISION: 2") && said.contains(LIVE), "{said}");
        Ok(namespace)
    }

    /// The same, and `kubectl release` must show who owns that image.
    pub(crate) async fn both_programs_work(&self) -> Result<()> {
        let namespace = self.upgrade_keeps_the_image().await?;
        let owners = format!("kubectl release owners deployment/web -n {namespace}");
        let said = self.run(self.path(), &owners).await?;
        ensure!(said.contains(OPERATOR), "{said}");
        Ok(())
    }
}

/// The text of the guide to the installation.
pub(crate) fn guide() -> Result<String> {
    Ok(fs::read_to_string(belay_dist::root().join("docs/guide/install.md"))?)
}

/// The block of commands that contains `words`, on the page about building Belay.
pub(crate) fn documented(words: &str) -> Result<String> {
    let page = fs::read_to_string(belay_dist::root().join("docs/build.md"))?;
    let mut blocks = page.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let block = blocks.find(|block| block.contains(words));
    let block = block.with_context(|| format!("docs/build.md does not show `{words}`"))?;
    Ok(block.replace("amd64", Platform::here()?.arch))
}
