//! The programs that `cargo xtask bench` builds beside the benchmark.

use std::{
    env,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};

#[derive(Debug, Clone)]
pub(crate) struct Programs {
    pub(crate) folder: PathBuf,
}

impl Programs {
    pub(crate) fn find() -> Result<Self> {
        let own = env::current_exe().context("find the running program")?;
        let folder = own.parent().context("the running program is in no folder")?;
        Ok(Self { folder: folder.to_owned() })
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn path(&self, name: &str) -> Result<PathBuf> {
        let path = self.folder.join(name);
        ensure!(
            path.is_file(),
            "there is no {name} in {}: run `cargo xtask bench`, which builds it",
            self.folder.display()
        );
        Ok(path)
    }
}
