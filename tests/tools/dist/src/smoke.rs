//! Runs the packed programs once, on example files. It needs no cluster, so any platform can do it.

use std::{fs::File, process::Command};

use anyhow::{Context as _, Result, ensure};
use flate2::read::GzDecoder;

use super::{Packages, Platform, root};

impl Packages {
    /// Unpacks this platform's archives of `belay` and `kubectl release`, and checks their output.
    pub fn smoke_test(&self) -> Result<()> {
        let platform = Platform::here()?;
        let examples = root().join("docs/examples/post-renderer");
        for (name, arguments, expected) in [
            ("belay", &["--live", "live.yaml"][..], "web:1.1.0"),
            ("kubectl-release", &["owners", "--filename", "live.yaml"], "belay-operator"),
        ] {
            let archive = platform.archive(name);
            let folder = tempfile::tempdir()?;
            let bytes =
                self.files.get(&archive).with_context(|| format!("{archive} is missing"))?;
            let unpacked = tar::Archive::new(GzDecoder::new(bytes.as_slice())).unpack(&folder);
            unpacked.with_context(|| format!("unpack {archive}"))?;

            let output = Command::new(folder.path().join(platform.program(name)))
                .args(arguments)
                .current_dir(&examples)
                .env("XDG_STATE_HOME", folder.path())
                .stdin(File::open(examples.join("rendered.yaml"))?)
                .output()
                .with_context(|| format!("start {name} from {archive}"))?;

            let stdout = String::from_utf8_lossy(&output.stdout);
            let stderr = String::from_utf8_lossy(&output.stderr);
            ensure!(
                output.status.success() && stdout.contains(expected),
                "{name} from {archive} should print {expected} ({}):\n{stdout}{stderr}",
                output.status
            );
        }
        Ok(())
    }
}
