//! containerd, runc and the CNI plugins. conda-forge has no containerd, so they are unpacked from
//! Debian's packages. Nothing is installed and no service starts.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};
use belay_components::Cache;

use crate::tool::Tool;

const NAME: &str = "container-runtime";
const PACKAGES: [&str; 3] = ["containerd", "runc", "containernetworking-plugins"];

pub(super) async fn ensure(cache: &Cache) -> Result<PathBuf> {
    let components = cache.root().join("components");
    let place = components.join(NAME);
    let _lock = cache.lock_of(NAME)?;
    if !place.is_dir() {
        let scratch = tempfile::tempdir_in(&components)?;
        unpack(scratch.path()).await.with_context(|| {
            let packages = PACKAGES.join(", ");
            format!("get {packages}: the real node needs Debian's apt, after `apt-get update`")
        })?;
        fs::rename(scratch.path().join("root"), &place)?;
    }
    Ok(place)
}

async fn unpack(folder: &Path) -> Result<()> {
    let tool = |name| Tool::new(Command::new(name)).current_dir(folder);
    tool("apt-get").arg("download").args(PACKAGES).ok().await?;
    for package in fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()? {
        tool("dpkg").arg("--extract").arg(package.path()).arg("root").ok().await?;
    }
    Ok(())
}
