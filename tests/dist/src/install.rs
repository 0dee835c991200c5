//! Installs the command-line tools on this machine.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};

use super::Platform;

/// Copies both tools from `programs` into `folder`, and registers `belay` with Helm 4.
pub fn install(programs: &Path, folder: &Path) -> Result<()> {
    let platform = Platform::here()?;
    for name in ["belay", "kubectl-release"].map(|name| platform.program(name)) {
        let (new, file) = (folder.join(format!(".{name}.new")), folder.join(&name));
        // A program that is running can be replaced, but not overwritten.
        fs::create_dir_all(folder)
            .and_then(|()| fs::copy(programs.join(&name), &new))
            .and_then(|_| fs::rename(&new, &file))
            .with_context(|| format!("install {}", file.display()))?;
    }
    let belay = folder.join(platform.program("belay"));
    let status = Command::new(&belay).arg("install-plugin").status();
    let status = status.with_context(|| format!("start {}", belay.display()))?;
    ensure!(status.success(), "the tools are installed, but `belay install-plugin` failed");
    Ok(())
}
