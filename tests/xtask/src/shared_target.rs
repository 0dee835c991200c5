//! The target folder in the cache, with which a new clone compiles only its own crates.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Cache;

/// The folder, held for one run.
#[derive(Debug)]
pub(crate) struct SharedTarget {
    pub(crate) folder: PathBuf,
    _lock: File,
}

impl SharedTarget {
    /// Waits for other runs, then removes what another clone built of the workspace. Cargo goes by the
    /// times of files, so it would take those programs for this clone's.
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
