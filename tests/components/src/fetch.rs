//! Downloads pinned packages with `tests/fetch`, on a machine without a package manager.

use std::{
    env,
    path::Path,
    process::{Command, Stdio},
};

use crate::{ComponentError, prebuilt::CHANNEL};

/// Lines as `sha256sum` prints them. These programs need no other package.
const PINS: &str = include_str!("../packages.sha256");

/// Whether the pinned packages run on this machine.
pub(crate) const IS_SUPPORTED: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// One file of the channel.
pub(crate) struct Archive {
    path: &'static str,
    sha256: &'static str,
}

impl Archive {
    pub(crate) fn pinned(name: &str, version: &str) -> Option<Self> {
        let start = format!("linux-64/{name}-{version}-");
        let mut pins = PINS.lines().filter_map(|line| line.split_once("  "));
        let (sha256, path) = pins.find(|(_, path)| path.starts_with(&start))?;
        Some(Self { path, sha256 })
    }

    /// Downloads and unpacks it. Progress and the cause of a failure go to standard error.
    pub(crate) fn fetch(&self, cargo: &Path, prefix: &Path) -> Result<(), ComponentError> {
        eprintln!("components: downloading {} from {CHANNEL} …", self.path);
        let mut command = fetcher(cargo, "run");
        command.args(["--", CHANNEL, self.path, self.sha256]).arg(prefix);
        let status = command.status().map_err(|source| ComponentError::Start {
            tool: cargo.to_owned(),
            wanted: self.path.to_owned(),
            source,
        })?;
        if status.success() { Ok(()) } else { Err(ComponentError::Fetch { package: self.path }) }
    }
}

/// `cargo VERB` for `tests/fetch`. It uses the workspace's target folder, which already has many of
/// its dependencies.
pub fn fetcher(cargo: &Path, verb: &str) -> Command {
    let target = env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    let mut command = Command::new(cargo);
    command
        .args([verb, "--locked", "--manifest-path=tests/fetch/Cargo.toml"])
        .current_dir(crate::pins().join("../.."))
        .env("CARGO_TARGET_DIR", target)
        .stdin(Stdio::null());
    command
}
