//! Prebuilt programs from conda-forge, installed by exact version.

#[cfg(unix)]
use std::os::unix::fs::symlink;
#[cfg(windows)]
use std::os::windows::fs::symlink_file as symlink;
use std::{
    env::{
        self,
        consts::{ARCH, OS},
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use crate::{
    Cache, Component, ComponentError,
    build::tail,
    cache::create_dir,
    entry::Entry,
    fetch::{self, Archive, Fetcher},
    on_path,
};

/// The channel's name. The installer supplies the URL.
pub(crate) const CHANNEL: &str = "conda-forge";

/// The package managers, in the order they are looked for.
const MANAGERS: [&str; 4] = ["micromamba", "mamba", "conda", "pixi"];

/// The Kubernetes version that tests use by default.
pub const DEFAULT_KUBERNETES: &str = "1.34.3";

/// The oldest Kubernetes version that Belay supports.
pub const OLDEST_KUBERNETES: &str = "1.31.4";

/// The patch release used for each supported minor version.
pub(crate) const KUBERNETES: [&str; 4] =
    [OLDEST_KUBERNETES, "1.32.3", "1.33.4", DEFAULT_KUBERNETES];

/// Room for the largest package, packed and unpacked.
const ROOM: u64 = 2 << 30;

/// What gets packages from the channel.
#[derive(Debug, Clone)]
pub(crate) enum Installer {
    /// The user's package manager, which knows their mirrors and every version.
    Manager(PathBuf),
    /// `tests/fetch`, which gets only pinned packages.
    Fetcher(Fetcher),
}

impl Installer {
    pub(crate) fn find() -> Option<Self> {
        if let Some(manager) = MANAGERS.into_iter().find_map(on_path) {
            return Some(Self::Manager(manager));
        }
        let cargo = env::var_os("CARGO").map(PathBuf::from).or_else(|| on_path("cargo"))?;
        fetch::IS_SUPPORTED.then_some(Self::Fetcher(Fetcher::Cargo(cargo)))
    }
}

/// The packages of one component.
pub(crate) struct Package<'v> {
    component: Component,
    names: &'static [&'static str],
    pub(crate) version: &'v str,
    /// The program's name in the package, if it differs from ours.
    program: Option<&'static str>,
}

impl<'v> Package<'v> {
    /// `None` for a component that the channel does not have.
    pub(crate) fn of(component: Component, kubernetes: &'v str) -> Option<Self> {
        let (names, version, program): (&[&str], _, _) = match component {
            Component::Etcd => (&["etcd"], "3.4.16", None),
            // The guide's smoke test needs kubectl 1.32, which supports a 1.31 server too.
            Component::Kubernetes if kubernetes.starts_with("1.31.") => {
                (&["kubernetes-server", "kubernetes-client==1.32.3"], kubernetes, None)
            }
            Component::Kubernetes => {
                (&["kubernetes-server", "kubernetes-client"], kubernetes, None)
            }
            Component::Helm3 => (&["kubernetes-helm"], "3.19.0", Some("helm")),
            Component::Helm4 => (&["kubernetes-helm"], "4.2.0", Some("helm")),
            Component::Registry => (&["crane"], "0.21.6", Some("crane")),
            Component::ArgoCd => (&["argocd-cli", "redis-server==8.8.0"], "3.4.3", None),
            Component::Tools => (
                &[
                    "opentofu",
                    "ansible==13.4.0",
                    "helmfile==1.5.2",
                    "kustomize==5.8.1",
                    "terraform-provider-helm==3.1.2",
                    "terraform-provider-kubernetes==3.1.0",
                    "terraform-provider-local==2.9.0",
                ],
                "1.11.5",
                None,
            ),
            // The channel has no standard library for macOS in the pinned version of Rust.
            Component::Cross => (
                &["rust", "rust-std-aarch64-apple-darwin", "rust-std-x86_64-pc-windows-msvc"],
                "1.96.0",
                None,
            ),
            Component::Linters => (
                &["actionlint", "cargo-deny==0.19.0", "lychee==0.23.0", "shellcheck==0.11.0"],
                "1.7.12",
                None,
            ),
            Component::Keda | Component::Krew | Component::ArgoRollouts => return None,
        };
        Some(Self { component, names, version, program })
    }

    pub(crate) fn entry(&self, cache: &Cache) -> Entry {
        Entry::new(cache, self.component, &format!("{CHANNEL}-{}-{OS}-{ARCH}", self.version))
    }

    /// Returns the component's folder, and installs it first if the cache lacks it.
    pub(crate) fn ensure(
        &self,
        installer: Option<&Installer>,
        cache: &Cache,
    ) -> Result<PathBuf, ComponentError> {
        self.entry(cache).fill(|scratch| {
            cache.require(ROOM)?;
            // The programs do not embed the prefix, so the environment can be moved.
            let prefix = match (installer, self.archives()) {
                (Some(Installer::Manager(manager)), _) => self.install(manager, cache, scratch)?,
                (Some(Installer::Fetcher(fetcher)), Some(archives)) => {
                    let prefix = scratch.join("prefix");
                    create_dir(&prefix)?;
                    for archive in archives {
                        archive.fetch(fetcher, &prefix)?;
                    }
                    prefix
                }
                _ => return Err(ComponentError::NoManager { wanted: self.specs().join(" ") }),
            };
            if let (Some(program), [binary]) = (self.program, self.component.binaries()) {
                let link = prefix.join("bin").join(binary.file_name());
                symlink(program, &link).map_err(ComponentError::cache("create", &link))?;
            }
            Ok(prefix)
        })
    }

    /// `None` unless all of them are pinned.
    fn archives(&self) -> Option<Vec<Archive>> {
        self.names.iter().map(|name| Archive::pinned(name, self.version)).collect()
    }

    fn specs(&self) -> Vec<String> {
        let spec = |name: &&str| {
            if name.contains('=') {
                (*name).to_owned()
            } else {
                format!("{name}=={}", self.version)
            }
        };
        self.names.iter().map(spec).collect()
    }

    /// Makes an environment below `scratch` and returns its prefix.
    fn install(
        &self,
        manager: &Path,
        cache: &Cache,
        scratch: &Path,
    ) -> Result<PathBuf, ComponentError> {
        let name = self.component.name();
        let wanted = self.specs().join(" ");
        eprintln!("components: installing {wanted} from {CHANNEL} …");

        // pixi always uses this path, and the others accept any.
        let prefix = scratch.join("envs").join(name);
        let mut command = Command::new(manager);
        if manager.ends_with("pixi") {
            command.args(["global", "install", "--environment", name]).env("PIXI_HOME", scratch);
        } else {
            // `--quiet` is left out, because it makes mamba fail silently.
            command.args(["create", "--yes", "--override-channels", "--prefix"]).arg(&prefix);
            command.env("CONDA_REGISTER_ENVS", "false");
        }

        let output =
            command.args(["--channel", CHANNEL]).args(self.specs()).stdin(Stdio::null()).output();
        let output = output.map_err(|source| ComponentError::Start {
            tool: manager.to_owned(),
            wanted: wanted.clone(),
            source,
        })?;
        if output.status.success() {
            return Ok(prefix);
        }

        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if text.to_lowercase().contains("no space left on device") {
            let why = format!("while installing {wanted}");
            return Err(ComponentError::CacheFull { folder: cache.root().to_owned(), why });
        }
        Err(ComponentError::Install { manager: manager.to_owned(), wanted, tail: tail(&text) })
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, thread};

    use super::*;

    /// Installs Helm 3 with a fake package manager, whose name selects its behaviour.
    fn install(manager: &str, cache: &Path) -> Result<PathBuf, ComponentError> {
        let bin = tempfile::tempdir().unwrap();
        let manager = bin.path().join(manager);
        symlink(crate::pins().join("testdata/package-manager"), &manager).unwrap();
        let installer = Installer::Manager(manager);
        Package::of(Component::Helm3, "").unwrap().ensure(Some(&installer), &Cache::roomy(cache))
    }

    /// Installs a component with a fake cargo, whose name selects its behaviour.
    fn fetch(cargo: &str, component: Component, cache: &Path) -> Result<PathBuf, ComponentError> {
        let bin = tempfile::tempdir().unwrap();
        let cargo = bin.path().join(cargo);
        symlink(crate::pins().join("testdata/cargo"), &cargo).unwrap();
        let installer = Installer::Fetcher(Fetcher::Cargo(cargo));
        Package::of(component, "1.31.4").unwrap().ensure(Some(&installer), &Cache::roomy(cache))
    }

    #[test]
    fn the_default_versions_are_pinned() {
        for component in Component::CLUSTER {
            let package = Package::of(component, DEFAULT_KUBERNETES).unwrap();
            assert!(package.archives().is_some(), "packages.sha256 lacks {:?}", package.specs());
        }
    }

    #[test]
    fn a_failed_download_names_the_other_ways_and_leaves_nothing() {
        let cache = tempfile::tempdir().unwrap();
        let error = fetch("fails", Component::Helm3, cache.path()).unwrap_err().to_string();
        for words in ["kubernetes-helm-3", "micromamba", "--kubernetes source", "BELAY_COMPONENTS"]
        {
            assert!(error.contains(words), "{error}");
        }
        assert_eq!(fs::read_dir(cache.path().join("components/helm3")).unwrap().count(), 0);
        assert!(
            fetch("works", Component::Helm3, cache.path()).unwrap().join("bin/helm3").is_file()
        );
    }

    #[test]
    fn a_version_without_a_pin_needs_a_package_manager() {
        let cache = tempfile::tempdir().unwrap();
        let error = fetch("works", Component::Kubernetes, cache.path()).unwrap_err();
        assert!(matches!(error, ComponentError::NoManager { .. }), "{error}");
    }

    #[test]
    fn a_failed_install_names_the_way_out_and_leaves_nothing() {
        for (manager, cause, way_out) in [
            ("unreachable", "Could not connect", "check that it reaches"),
            ("lacks-it", "does not exist", "--kubernetes source"),
            ("fills-the-disk", "is full", "set BELAY_CACHE"),
            ("installs-half", "lacks helm3", "BELAY_COMPONENTS"),
        ] {
            let cache = tempfile::tempdir().unwrap();
            let error = install(manager, cache.path()).unwrap_err().to_string();
            assert!(error.contains(cause) && error.contains(way_out), "{manager}: {error}");
            assert_eq!(fs::read_dir(cache.path().join("components/helm3")).unwrap().count(), 0);
        }
    }

    #[test]
    fn runs_at_the_same_time_share_one_install() {
        let cache = tempfile::tempdir().unwrap();
        let installer =
            || fs::read(install("works", cache.path()).unwrap().join("bin/helm3")).unwrap();
        thread::scope(|scope| {
            let other = scope.spawn(installer);
            assert_eq!(installer(), other.join().unwrap());
        });
    }

    #[test]
    fn a_damaged_or_interrupted_install_is_made_again() {
        let cache = tempfile::tempdir().unwrap();
        let folder = install("works", cache.path()).unwrap();
        assert_eq!(install("unreachable", cache.path()).unwrap(), folder);
        fs::remove_file(folder.join("bin/helm")).unwrap();
        fs::create_dir_all(folder.with_added_extension("partial").join("envs/helm3/stale"))
            .unwrap();
        assert!(install("works", cache.path()).unwrap().join("bin/helm3").is_file());
        assert!(!folder.join("stale").exists());
    }
}
