//! Helm 3 and Helm 4 with `belay` installed for each, and the other actors in a cluster.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use serde::Deserialize;
use tokio::sync::OnceCell;

use crate::{Cluster, programs::beside_test, tool::Tool};

/// The name of the release and of its workload in every test.
pub const WEB: &str = "web";

/// The field manager of Belay's operator.
pub const OPERATOR: &str = "belay-operator";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub enum Major {
    #[serde(rename = "3")]
    Three,
    #[serde(rename = "4")]
    Four,
}

impl Major {
    pub fn binary(self) -> Binary {
        match self {
            Self::Three => Binary::Helm3,
            Self::Four => Binary::Helm4,
        }
    }
}

/// The path of `belay`. Fails if it was not built.
pub fn belay() -> Result<PathBuf> {
    beside_test("belay")
}

/// A folder of this repository's test suite.
pub fn suite(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("suite").join(folder)
}

/// Where each Helm looks for its post-renderer.
struct Installed {
    /// `PATH` with `belay` in front, for Helm 3.
    path: std::ffi::OsString,
    /// A plugin folder for Helm 4 only, because Helm 3 complains about every Helm 4 plugin.
    plugins: PathBuf,
}

/// Puts `belay` where both Helms find it, once for all tests.
async fn installed(cluster: &Cluster) -> Result<&'static Installed> {
    static INSTALLED: OnceCell<Installed> = OnceCell::const_new();
    INSTALLED
        .get_or_try_init(|| async {
            let home = cluster.run().folder().join("belay");
            let bin = home.join("bin");
            let plugins = home.join("plugins");
            fs::create_dir_all(&bin).context("create a folder for PATH")?;
            std::os::unix::fs::symlink(belay()?, bin.join("belay")).context("link belay")?;

            fs::create_dir_all(&plugins).context("create a folder for plugins")?;
            let plugin = plugins.join("belay");
            std::os::unix::fs::symlink(suite("../../plugins/helm"), &plugin)
                .context("link the plugin")?;
            let manifest = plugin.join("plugin.yaml");
            ensure!(manifest.is_file(), "there is no {}", manifest.display());

            let mut path = vec![bin];
            path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
            Ok(Installed { path: std::env::join_paths(path)?, plugins })
        })
        .await
}

/// The folder where Helm 4 finds the plugin `belay`, for `HELM_PLUGINS`.
pub async fn plugins(cluster: &Cluster) -> Result<&'static Path> {
    Ok(&installed(cluster).await?.plugins)
}

/// A Helm command that can use the post-renderer `belay`, which writes its reports under `state`.
pub async fn helm(cluster: &Cluster, major: Major, state: &Path) -> Result<Tool> {
    let installed = installed(cluster).await?;
    let tool = cluster.tool(major.binary())?.env("XDG_STATE_HOME", state);
    let tool = tool.env("PATH", &installed.path).env("BELAY_QUIET", "true");
    Ok(match major {
        Major::Three => tool,
        Major::Four => tool.env("HELM_PLUGINS", &installed.plugins),
    })
}

/// The path of the report that `belay` writes under `$XDG_STATE_HOME`.
pub fn report_below(state: &Path) -> PathBuf {
    state.join("belay/last-run.log")
}
