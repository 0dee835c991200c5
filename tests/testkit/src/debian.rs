//! Programs that conda-forge lacks, such as containerd and promtool. They are unpacked from
//! Debian's packages. Nothing is installed and no service starts.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};
use belay_components::Cache;

use crate::tool::Tool;

/// Returns the folder in which the packages are unpacked, and fills it if the cache lacks it.
pub async fn unpacked(cache: &Cache, name: &str, packages: &[&str]) -> Result<PathBuf> {
    let components = cache.root().join("components");
    let place = components.join(name);
    let _lock = cache.lock_of(name)?;
    if !place.is_dir() {
        let scratch = tempfile::tempdir_in(&components)?;
        unpack(scratch.path(), packages).await.with_context(|| {
            let packages = packages.join(", ");
            format!("get {packages}: this test needs Debian's apt, after `apt-get update`")
        })?;
        fs::rename(scratch.path().join("root"), &place)?;
    }
    Ok(place)
}

async fn unpack(folder: &Path, packages: &[&str]) -> Result<()> {
    let tool = |name| Tool::new(Command::new(name)).current_dir(folder);
    tool("apt-get").arg("download").args(packages).ok().await?;
    for package in fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()? {
        tool("dpkg").arg("--extract").arg(package.path()).arg("root").ok().await?;
    }
    Ok(())
}
