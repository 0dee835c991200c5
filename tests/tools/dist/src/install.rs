//! Installs the command-line tools on this machine.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result};

use super::{PROGRAMS, Platform, Programs, image};

/// Copies the `programs` into `folder`, and registers `belay` with Helm 4. Helm is optional, so if
/// that last step fails, the result is a note for the user.
pub fn install(programs: &Programs, folder: &Path) -> Result<Option<String>> {
    let platform = Platform::here()?;
    for name in PROGRAMS {
        // The operator is installed for its command `explain`.
        if name == image::PROGRAM && !programs.has_operator {
            continue;
        }

        let name = platform.program(name);
        let temporary = folder.join(format!(".{name}.new"));
        let file = folder.join(&name);
        // A program that is running can be replaced, but not overwritten.
        fs::create_dir_all(folder)
            .and_then(|()| fs::copy(programs.folder.join(&name), &temporary))
            .and_then(|_| fs::rename(&temporary, &file))
            .with_context(|| format!("install {}", file.display()))?;
    }

    let belay = folder.join(platform.program("belay"));
    let output = Command::new(&belay).arg("install-plugin").stdout(Stdio::inherit()).output();
    let output = output.with_context(|| format!("start {}", belay.display()))?;

    let mut note = String::from_utf8_lossy(&output.stderr).into_owned();
    if !output.status.success() {
        note.push_str(
            "Once you have Helm 4, run `belay install-plugin`. Helm 3 needs no plugin.\n",
        );
    }
    Ok(if note.is_empty() { None } else { Some(note) })
}
