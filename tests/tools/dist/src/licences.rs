//! The licences of the code that is linked into a program.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    fmt::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

use super::{files_below, read, root};

/// How the names of licence files begin, in upper case.
const NAMES: [&str; 5] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];

const STANDARD_LIBRARY: &str = "Rust standard library: MIT OR Apache-2.0; \
    The Rust Project Developers; https://github.com/rust-lang/rust";

const GLIBC: &str = "GNU C Library: LGPL-2.1-or-later; Free Software Foundation, Inc.; \
    https://sourceware.org/glibc\n  \
    It is linked statically. To link another version, run `cargo xtask dist` in Belay's source.";

/// Where Debian, Fedora and Arch keep glibc's terms.
const GLIBC_FILES: [&str; 5] = [
    "/usr/share/common-licenses/LGPL-2.1",
    "/usr/share/doc/libc6/copyright",
    "/usr/share/licenses/glibc/COPYING.LIB",
    "/usr/share/licenses/glibc/LICENSES",
    "/usr/share/licenses/spdx/LGPL-2.1-or-later.txt",
];

/// What `cargo metadata` says. It resolves features for the whole workspace, so it may name a crate
/// too many.
#[derive(Deserialize)]
pub(super) struct Licences {
    packages: Vec<Package>,
    resolve: Resolve,
    #[serde(skip)]
    glibc: Vec<PathBuf>,
}

#[derive(Deserialize)]
struct Package {
    id: String,
    name: String,
    version: String,
    license: Option<String>,
    authors: Vec<String>,
    repository: Option<String>,
    /// `None` for a crate of the workspace.
    source: Option<String>,
    manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: String,
    deps: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    pkg: String,
    dep_kinds: Vec<DependencyKind>,
}

#[derive(Deserialize)]
struct DependencyKind {
    /// `None` unless it is for tests or build scripts.
    kind: Option<String>,
}

impl Licences {
    pub(super) fn find() -> Result<Self> {
        let output = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
            .args(["metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"])
            .current_dir(root())
            .stderr(Stdio::inherit())
            .output()
            .context("start cargo")?;
        ensure!(output.status.success(), "`cargo metadata` failed ({})", output.status);

        let glibc: Vec<_> =
            GLIBC_FILES.iter().map(PathBuf::from).filter(|file| file.is_file()).collect();
        if cfg!(target_env = "gnu") && glibc.is_empty() {
            eprintln!(
                "warning: found no text of glibc's licence: add it if you distribute the packages"
            );
        }

        Ok(Self {
            glibc,
            ..serde_json::from_slice(&output.stdout).context("read cargo's metadata")?
        })
    }

    /// For a program or a library: the list of its parts, then each licence text once.
    pub(super) fn text_for(&self, target: &str) -> Result<String> {
        let root_package = self
            .packages
            .iter()
            .find(|package| package.targets.iter().any(|built| built.name == target));
        let root_package = root_package.with_context(|| format!("no crate builds {target}"))?;

        let mut page = format!("{target} may contain these works of others.\n\n");
        let mut files = Vec::new();
        if root_package.has_target_kind("bin") {
            writeln!(page, "{STANDARD_LIBRARY}")?;
            if cfg!(target_env = "gnu") {
                writeln!(page, "{GLIBC}")?;
                files.extend(self.glibc.iter().map(|file| ("GNU C Library", file.clone())));
            }
        }

        for package in self.linked(root_package).filter(|package| package.source.is_some()) {
            let Package { name, version, license, authors, repository, .. } = package;
            let details: Vec<_> =
                license.iter().chain(authors).chain(repository).cloned().collect();
            writeln!(page, "{name} {version}: {}", details.join("; "))?;
            // Subfolders count too, because bundled C code has its own licences there.
            let folder = package.manifest_path.parent().context("a crate has no folder")?;
            let licences = files_below(folder)?.into_iter().filter(|file| is_licence(file));
            files.extend(licences.map(|file| (name.as_str(), file)));
        }

        let mut texts = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, file) in files {
            let text = String::from_utf8_lossy(&read(&file)?).trim().to_owned();
            texts.entry(text).or_default().insert(name);
        }
        for (text, names) in texts {
            writeln!(page, "\n======== {}\n\n{text}", Vec::from_iter(names).join(", "))?;
        }
        Ok(page)
    }

    /// A crate and its dependencies, without those that run only in the compiler.
    fn linked<'a>(&'a self, root_package: &'a Package) -> impl Iterator<Item = &'a Package> {
        let mut linked = BTreeMap::new();
        let mut queue = vec![root_package];
        while let Some(package) = queue.pop() {
            if package.has_target_kind("proc-macro")
                || linked.insert(&package.id, package).is_some()
            {
                continue;
            }

            let nodes = self.resolve.nodes.iter().filter(|node| node.id == package.id);
            for dependency in nodes.flat_map(|node| &node.deps) {
                let is_linked = dependency.dep_kinds.iter().any(|usage| usage.kind.is_none());
                if is_linked {
                    queue.extend(self.packages.iter().find(|other| other.id == dependency.pkg));
                }
            }
        }
        linked.into_values()
    }
}

impl Package {
    fn has_target_kind(&self, kind: &str) -> bool {
        self.targets.iter().flat_map(|target| &target.kind).any(|actual| actual == kind)
    }
}

fn is_licence(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
    let is_code =
        file.extension().is_some_and(|extension| extension == "rs" || extension == "json");
    !is_code && NAMES.iter().any(|start| name.starts_with(start))
}
