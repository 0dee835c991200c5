//! Downloads pinned packages with `tests/fetch`, on a machine without a package manager.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use crate::{ComponentError, prebuilt::CHANNEL};

/// Lines as `sha256sum` prints them. These programs need no other package.
const PINS: &str = include_str!("../packages.sha256");

/// Whether the pinned packages run on this machine.
pub(crate) const IS_SUPPORTED: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// The option without which cargo leaves out `tests/fetch`.
pub const FETCHER_FEATURE: &str = "--features=belay-fetch/conda";

/// How to start the program in `tests/fetch`.
#[derive(Debug, Clone)]
pub(crate) enum Fetcher {
    /// Through this cargo, which builds it first.
    Cargo(PathBuf),
    Built(PathBuf),
}

impl Fetcher {
    fn command(&self) -> Command {
        match self {
            Self::Built(program) => Command::new(program),
            Self::Cargo(cargo) => {
                let mut command = Command::new(cargo);
                command.args(["run", "--locked", "--bin=belay-fetch", FETCHER_FEATURE, "--"]);
                command.current_dir(crate::pins().join("../.."));
                command
            }
        }
    }
}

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

    /// Downloads and unpacks it. The cause of a failure goes to standard error.
    pub(crate) fn fetch(&self, fetcher: &Fetcher, prefix: &Path) -> Result<(), ComponentError> {
        eprintln!("components: downloading {} from {CHANNEL} …", self.path);
        let mut command = fetcher.command();
        command.args([CHANNEL, self.path, self.sha256]).arg(prefix).stdin(Stdio::null());
        let status = command.status().map_err(|source| ComponentError::Start {
            tool: command.get_program().into(),
            wanted: self.path.to_owned(),
            source,
        })?;
        if status.success() { Ok(()) } else { Err(ComponentError::Fetch { package: self.path }) }
    }
}
