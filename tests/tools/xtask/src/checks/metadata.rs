//! Queries cargo about the workspace's crates and their dependencies.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

/// The part of `cargo metadata` that the checks need.
#[derive(Debug, Deserialize)]
pub(super) struct Metadata {
    /// The workspace's own crates.
    pub(super) packages: Vec<Package>,
    pub(super) workspace_root: PathBuf,
}

#[derive(Debug, Deserialize)]
pub(super) struct Package {
    pub(super) name: String,
    pub(super) manifest_path: PathBuf,
    pub(super) dependencies: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Dependency {
    /// The package's name, even if the manifest renames it.
    pub(super) name: String,
    /// Absent for a normal dependency.
    pub(super) kind: Option<Kind>,
    /// Present for crates of this work tree.
    pub(super) path: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Dev,
    Build,
}

impl Metadata {
    pub(super) fn read(root: &Path) -> Result<Self> {
        let output = cargo(root, &["metadata", "--format-version", "1", "--no-deps"])?;
        serde_json::from_slice(&output).context("read the output of `cargo metadata`")
    }

    /// Returns a member's folder relative to the work tree, with `/` as the separator.
    pub(super) fn folder(&self, package: &Package) -> String {
        let folder = package.manifest_path.parent().unwrap_or(&package.manifest_path);
        let inside = folder.strip_prefix(&self.workspace_root).unwrap_or(folder);
        inside.iter().map(|part| part.to_string_lossy()).collect::<Vec<_>>().join("/")
    }
}

fn cargo(root: &Path, arguments: &[&str]) -> Result<Vec<u8>> {
    let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(arguments)
        .current_dir(root)
        .output()
        .context("start cargo")?;
    ensure!(
        output.status.success(),
        "`cargo {}` failed: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(output.stdout)
}

#[cfg(test)]
pub(super) mod fixture {
    use super::*;

    /// A crate of the workspace at `folder`, which depends on `uses`: kind and name.
    pub(in crate::checks) fn member(folder: &str, name: &str, uses: &[(&str, &str)]) -> Package {
        let dependencies = uses
            .iter()
            .map(|(kind, used)| Dependency {
                name: (*used).to_owned(),
                kind: match *kind {
                    "dev" => Some(Kind::Dev),
                    "build" => Some(Kind::Build),
                    _ => None,
                },
                path: (used.starts_with("belay") || *used == "kubectl-release")
                    .then(|| PathBuf::from("/somewhere")),
            })
            .collect();
        Package {
            name: name.to_owned(),
            manifest_path: Path::new("/clone").join(folder).join("Cargo.toml"),
            dependencies,
        }
    }

    pub(in crate::checks) fn metadata(packages: Vec<Package>) -> Metadata {
        Metadata { workspace_root: PathBuf::from("/clone"), packages }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_of_dependencies_are_told_apart() {
        let text = r#"{"packages": [{"name": "a",
            "manifest_path": "/clone/operator/a/Cargo.toml", "dependencies": [
                {"name": "b", "kind": null}, {"name": "c", "kind": "dev"},
                {"name": "d", "kind": "build"}]}],
            "workspace_root": "/clone"}"#;
        let metadata: Metadata = serde_json::from_str(text).unwrap();
        let member = &metadata.packages[0];
        let kinds: Vec<_> = member.dependencies.iter().map(|used| used.kind).collect();
        assert_eq!(kinds, [None, Some(Kind::Dev), Some(Kind::Build)]);
        assert_eq!(metadata.folder(member), "operator/a");
    }
}
