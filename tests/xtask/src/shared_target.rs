//! The shared target folder in the cache, which lets a new clone compile only the workspace's own
//! crates.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Cache;

/// The folder, locked for one run.
#[derive(Debug)]
pub(crate) struct SharedTarget {
    pub(crate) folder: PathBuf,
    _lock: File,
}

impl SharedTarget {
    /// Waits for other runs, then removes the workspace artifacts that another clone built. Cargo
    /// compares file times, and would mistake them for this clone's.
    pub(crate) fn take(cache: &Cache, clone: &Path) -> Result<Self> {
        let lock = cache.lock_of("target")?;
        let folder = cache.cargo_target();
        let (stamp, name) = (folder.with_extension("clone"), clone.as_os_str().as_encoded_bytes());
        if folder.is_dir() && !fs::read(&stamp).is_ok_and(|last| last == name) {
            let mut clean = Command::new("cargo");
            clean.args(["clean", "--quiet", "--workspace"]).env("CARGO_TARGET_DIR", &folder);
            let status = clean.current_dir(clone).status().context("start cargo")?;
            ensure!(status.success(), "could not clean {} ({status}): remove it", folder.display());
        }
        fs::write(&stamp, name).with_context(|| format!("write {}", stamp.display()))?;
        Ok(Self { folder, _lock: lock })
    }
}
