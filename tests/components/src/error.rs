//! Errors in providing a component.

use std::{io, path::PathBuf};

use thiserror::Error;

/// Why a component is unavailable. Every message ends with what to do.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ComponentError {
    #[error("no cache folder: set BELAY_CACHE (or XDG_CACHE_HOME, or HOME)")]
    NoCacheFolder,
    #[error(
        "the real servers come prebuilt only for Linux on amd64, and Go is not on PATH to build \
         them: install Go 1.21 or newer (https://go.dev/dl), or set BELAY_COMPONENTS to a folder \
         of ready binaries. `cargo xtask test --group units` needs no servers"
    )]
    NoServers,
    /// The requested version is only available prebuilt.
    #[error(
        "{wanted} comes from conda-forge: put micromamba, mamba, conda or pixi on PATH, or pass \
         `--kubernetes source` to build with Go"
    )]
    NoManager { wanted: String },
    #[error(
        "{} could not install {wanted}:\n{tail}\ncheck that it reaches the channel conda-forge \
         and that this version is there for your platform, or pass `--kubernetes source` to build \
         with Go",
        manager.display()
    )]
    Install {
        manager: PathBuf,
        wanted: String,
        /// The end of its output.
        tail: String,
    },
    #[error(
        "could not get {package} from conda-forge, for the reason above: try again, put \
         micromamba, mamba, conda or pixi on PATH, pass `--kubernetes source` to build with Go, \
         or set BELAY_COMPONENTS to a folder of ready binaries"
    )]
    Fetch { package: &'static str },
    /// An install or a build succeeded, but a program is missing.
    #[error(
        "what was installed for {component} lacks {program}: clear the package manager's cache \
         and try again, or set BELAY_COMPONENTS to a folder of ready binaries"
    )]
    Incomplete { component: &'static str, program: &'static str },
    #[error(
        "there is no Kubernetes {wanted:?} to test against: choose one of {known}, or an exact \
         version that conda-forge has"
    )]
    UnknownKubernetes { wanted: String, known: String },
    #[error(
        "this test needs {0}, which its group does not install: move it to another in \
         tests/tools/xtask/src/test/groups.rs"
    )]
    NotInGroup(&'static str),
    #[error(
        "{tool} is not on PATH, and {wanted} is built with it: install {tool} ({from}), or set \
         BELAY_COMPONENTS to a folder of ready binaries"
    )]
    ToolMissing { tool: &'static str, wanted: String, from: &'static str },
    #[error(
        "{tool} {found} is too old to build {wanted}: install 1.21 or newer (https://go.dev/dl), \
         which fetches the rest"
    )]
    ToolOld { tool: &'static str, found: String, wanted: String },
    /// A tool exists but could not be started.
    #[error("could not start {} for {wanted}", tool.display())]
    Start { tool: PathBuf, wanted: String, source: io::Error },
    #[error("{}: {why}", file.display())]
    Pin { file: PathBuf, why: String },
    /// A module could not be downloaded, or its checksum differs from the pinned one.
    #[error("download of {module}: {why}")]
    Download {
        module: String,
        /// Go's error message.
        why: String,
    },
    #[error("build of {wanted} failed ({status}):\n{tail}")]
    Build {
        wanted: String,
        status: String,
        /// The end of the tool's output.
        tail: String,
    },
    #[error(
        "{} is full ({why}): free space there, or set BELAY_CACHE to another folder",
        folder.display()
    )]
    CacheFull { folder: PathBuf, why: String },
    #[error("could not {what} {}", path.display())]
    Cache { what: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "{what} is not in {}: put it there, or unset BELAY_COMPONENTS and KUBEBUILDER_ASSETS to \
         have it built",
        folder.display()
    )]
    NotGiven { what: String, folder: PathBuf },
}

impl ComponentError {
    /// Wraps an I/O error in the cache. A full disk gets its own message.
    pub(crate) fn cache(
        what: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Self::CacheFull { folder: path, why: format!("{what}: {source}") }
            }
            _ => Self::Cache { what, path, source },
        }
    }
}
