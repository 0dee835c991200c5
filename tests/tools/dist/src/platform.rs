//! The platforms, and the names of their files.

use anyhow::{Context as _, Result};

use super::{TAG, VERSION};

/// Go's words for a platform, which krew and container runtimes select by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Platform {
    /// The operating system.
    pub os: &'static str,
    /// The architecture.
    pub arch: &'static str,
}

impl Platform {
    /// The platforms that can be packed. A release has those that its workflow builds.
    pub const ALL: [Self; 5] = [
        Self { os: "linux", arch: "amd64" },
        Self { os: "linux", arch: "arm64" },
        Self { os: "darwin", arch: "amd64" },
        Self { os: "darwin", arch: "arm64" },
        Self { os: "windows", arch: "amd64" },
    ];

    /// The platform of the running program. Fails if it cannot be packed.
    pub fn here() -> Result<Self> {
        let os = std::env::consts::OS;
        let arch = std::env::consts::ARCH;
        let go_os = if os == "macos" { "darwin" } else { os };
        let go_arch = match arch {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };

        Self::ALL
            .into_iter()
            .find(|platform| platform.os == go_os && platform.arch == go_arch)
            .with_context(|| format!("there are no packages for {os} on {arch}"))
    }

    /// A program's file name.
    pub fn program(self, name: &str) -> String {
        format!("{name}{}", if self.os == "windows" { ".exe" } else { "" })
    }

    /// The file name of a program's archive.
    pub fn archive(self, name: &str) -> String {
        format!("{name}-{TAG}-{}-{}.tar.gz", self.os, self.arch)
    }

    /// The file name of the Helm plugin. Helm takes what precedes the version for the plugin's
    /// name.
    pub fn helm_plugin(self) -> String {
        format!("belay-{VERSION}-helm-plugin-{}-{}.tgz", self.os, self.arch)
    }
}
