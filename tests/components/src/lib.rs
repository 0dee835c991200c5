//! Provides the real servers and tools that tests run against, once per machine.
//!
//! On Linux for amd64 they come prebuilt, through a conda package manager or `tests/fetch`. Go
//! builds the rest from the modules pinned beside this crate's `src`. They are stored in
//! `$BELAY_CACHE` (by default `$XDG_CACHE_HOME/belay` or `~/.cache/belay`), in one folder per
//! version or pin, so nothing is fetched twice and a changed pin never gets a stale binary.
//!
//! * `BELAY_KUBERNETES=VERSION` picks the Kubernetes; `source` builds everything from the pins.
//! * `BELAY_COMPONENTS=DIR` takes ready binaries from `DIR` and builds nothing.
//! * `KUBEBUILDER_ASSETS=DIR` does so for `etcd`, `kube-apiserver` and `kubectl`.
//!
//! Only the installers are looked up on `PATH`, never a server or a tool.

mod build;
mod cache;
mod entry;
mod error;
mod fetch;
mod load;
mod npm;
mod pin;
mod prebuilt;
mod recipe;

pub use crate::{
    cache::Cache,
    error::ComponentError,
    fetch::FETCHER_FEATURE,
    load::Load,
    prebuilt::{DEFAULT_KUBERNETES, OLDEST_KUBERNETES},
    recipe::{Binary, Component, GO_TOOLCHAIN},
};

use std::{
    env,
    path::{Path, PathBuf},
};

use crate::{
    fetch::Fetcher,
    prebuilt::{Installer, Package},
};

/// The variable that picks the version of Kubernetes.
pub const KUBERNETES_VARIABLE: &str = "BELAY_KUBERNETES";

/// The variable that lists the components a test may use. It makes a test that needs KEDA outside
/// its group fail even on a machine that has KEDA cached.
pub const ALLOWED_VARIABLE: &str = "BELAY_ALLOWED_COMPONENTS";

/// Where binaries come from on this machine.
///
/// Cheap to create. Binaries are looked up, and built if necessary, on demand.
#[derive(Debug, Clone)]
pub struct Components {
    pins: PathBuf,
    cache: Cache,
    ready: Option<PathBuf>,
    kubebuilder: Option<PathBuf>,
    /// The version of the prebuilt Kubernetes. `None` builds everything from source.
    prebuilt: Option<String>,
    allowed: Option<String>,
    installer: Option<Installer>,
    go: PathBuf,
    npm: PathBuf,
}

impl Components {
    /// Reads `PATH` and the variables that the crate's documentation names.
    pub fn from_env() -> Result<Self, ComponentError> {
        Self::for_kubernetes(env::var(KUBERNETES_VARIABLE).ok().as_deref())
    }

    /// Like `from_env`, but `version` overrides [`KUBERNETES_VARIABLE`].
    pub fn for_kubernetes(version: Option<&str>) -> Result<Self, ComponentError> {
        let folder = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let mut components = Self {
            pins: pins().to_owned(),
            cache: Cache::from_env()?,
            ready: folder("BELAY_COMPONENTS"),
            kubebuilder: folder("KUBEBUILDER_ASSETS"),
            prebuilt: None,
            allowed: env::var(ALLOWED_VARIABLE).ok(),
            installer: Installer::find(),
            go: PathBuf::from("go"),
            npm: PathBuf::from("npm"),
        };
        components.prebuilt = components.choose(version.unwrap_or_default())?;
        Ok(components)
    }

    /// Resolves `wanted` to a prebuilt Kubernetes version, or `None` for the source build.
    fn choose(&self, wanted: &str) -> Result<Option<String>, ComponentError> {
        if wanted.is_empty() {
            let mut packages = Component::CLUSTER
                .into_iter()
                .filter_map(|component| Package::of(component, DEFAULT_KUBERNETES));
            // The channel lacks some of the servers for every other platform.
            let can_install = fetch::IS_SUPPORTED && self.installer.is_some();
            let is_available =
                can_install || packages.all(|package| package.entry(&self.cache).is_complete());
            return Ok(is_available.then(|| DEFAULT_KUBERNETES.to_owned()));
        }

        let wanted = wanted.trim_start_matches('v');
        let is_meant = |version: &str| {
            version == wanted || version.rsplit_once('.').is_some_and(|(minor, _)| minor == wanted)
        };
        let source = pin::Pin::read(&self.pins, Component::Kubernetes)?.version.replace('v', "");
        if wanted == "source" || is_meant(&source) {
            return Ok(None);
        }

        let is_exact = wanted.split('.').map(|part| part.parse::<u32>().is_ok()).eq([true; 3]);
        let known = prebuilt::KUBERNETES.into_iter().find(|version| is_meant(version));
        match known.or(is_exact.then_some(wanted)) {
            Some(version) => Ok(Some(version.to_owned())),
            None => Err(ComponentError::UnknownKubernetes {
                wanted: wanted.to_owned(),
                known: format!("{}, {source} (from source)", prebuilt::KUBERNETES.join(", ")),
            }),
        }
    }

    /// Uses the binaries in `folder`, regardless of the environment.
    pub fn ready_in(folder: impl Into<PathBuf>) -> Result<Self, ComponentError> {
        Ok(Self { ready: Some(folder.into()), ..Self::from_env()? })
    }

    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// Returns a binary's path, installing it first if necessary.
    pub fn binary(&self, binary: Binary) -> Result<PathBuf, ComponentError> {
        if let Some(path) = self.given(binary)? {
            return Ok(path);
        }
        Ok(self.folder(binary.component())?.join("bin").join(binary.file_name()))
    }

    /// Whether downloads go through `tests/fetch`, because the machine has no package manager.
    pub fn uses_fetcher(&self) -> bool {
        matches!(self.installer, Some(Installer::Fetcher(_)))
    }

    /// Downloads with this build of `tests/fetch`. `cargo run` would wait for other builds.
    pub fn set_fetcher(&mut self, program: PathBuf) {
        self.installer = Some(Installer::Fetcher(Fetcher::Built(program)));
    }

    /// The prebuilt components of `wanted` that are not in the cache yet.
    pub fn to_download(&self, wanted: &[Component]) -> Result<Vec<Component>, ComponentError> {
        let mut missing = Vec::new();
        for &component in wanted {
            if !self.is_given(component)?
                && let Some(package) = self.package(component)
                && !package.entry(&self.cache).is_complete()
            {
                missing.push(component);
            }
        }
        Ok(missing)
    }

    /// The components of `wanted` that Go has yet to build.
    ///
    /// Fails if there are any and Go is missing, or if a folder of ready binaries lacks one.
    pub fn to_build(&self, wanted: &[Component]) -> Result<Vec<Component>, ComponentError> {
        let mut missing = Vec::new();
        for &component in wanted {
            if !self.is_given(component)?
                && self.package(component).is_none()
                && !build::entry(&self.pins, &self.cache, component)?.is_complete()
            {
                missing.push(component);
            }
        }

        match missing.first() {
            Some(first) if on_path(&self.go).is_none() => {
                if Component::CLUSTER.contains(first) {
                    return Err(ComponentError::NoServers);
                }
                Err(build::no_go(first.name()))
            }
            _ => Ok(missing),
        }
    }

    /// Installs or builds the missing components, and reports progress on stderr.
    pub fn ensure(&self, wanted: &[Component]) -> Result<(), ComponentError> {
        let to_build = self.to_build(wanted)?;
        if !to_build.is_empty() {
            let names: Vec<_> = to_build.iter().map(|component| component.name()).collect();
            let minutes: u32 = to_build.iter().map(|component| component.build_minutes()).sum();
            eprintln!(
                "components: building {} from source, once; this takes about {minutes} min on two \
                 cores",
                names.join(", ")
            );
        }

        for binary in wanted.iter().flat_map(|component| component.binaries()) {
            self.binary(*binary)?;
        }
        if !to_build.is_empty() {
            // Go's build cache takes up to 8 GiB, and would only speed up components that are not
            // needed yet.
            self.cache.forget_go_build();
        }
        Ok(())
    }

    /// Returns a component's version, such as `v1.34.3`. A ready binary may differ.
    pub fn version(&self, component: Component) -> Result<String, ComponentError> {
        match self.package(component) {
            Some(package) => Ok(format!("v{}", package.version)),
            None => Ok(pin::Pin::read(&self.pins, component)?.version),
        }
    }

    /// The CRD files that a component's own module ships, sorted by name.
    ///
    /// With `BELAY_COMPONENTS` they are expected in `DIR/NAME-crds`.
    pub fn crds(&self, component: Component) -> Result<Vec<PathBuf>, ComponentError> {
        let folder = match &self.ready {
            Some(ready) => ready.join(format!("{}-crds", component.name())),
            None => self.folder(component)?.join("crds"),
        };
        let mut files = cache::files_with_extension(&folder, "yaml")?;
        files.sort();
        if files.is_empty() {
            return Err(ComponentError::NotGiven {
                what: format!("the CRDs of {}", component.name()),
                folder,
            });
        }
        Ok(files)
    }

    /// GitHub's published OpenAPI description, from the npm package pinned in `github-openapi`.
    pub fn github_description(&self) -> Result<PathBuf, ComponentError> {
        let file = Path::new("@octokit/openapi/generated/api.github.com.json");
        npm::file(&self.npm, &self.pins.join("github-openapi"), &self.cache, file)
    }

    fn is_given(&self, component: Component) -> Result<bool, ComponentError> {
        let given = component.binaries().iter().map(|binary| self.given(*binary));
        Ok(!given.collect::<Result<Vec<_>, _>>()?.contains(&None))
    }

    /// The binary's path in a folder of ready binaries, or `None` if it must be installed.
    fn given(&self, binary: Binary) -> Result<Option<PathBuf>, ComponentError> {
        let folder = match (&self.ready, &self.kubebuilder) {
            (Some(ready), _) => ready.as_path(),
            (None, Some(assets)) if binary.in_kubebuilder_assets() => assets.as_path(),
            (None, _) => return Ok(None),
        };

        let path = folder.join(binary.file_name());
        if path.is_file() {
            Ok(Some(path))
        } else if self.ready.is_none() && binary == Binary::Kubectl {
            // setup-envtest ships kubectl, but other distributions of the assets may not.
            Ok(None)
        } else {
            Err(ComponentError::NotGiven {
                what: binary.file_name().into(),
                folder: folder.to_owned(),
            })
        }
    }

    fn package(&self, component: Component) -> Option<Package<'_>> {
        let only_prebuilt = component.is_only_prebuilt().then_some(DEFAULT_KUBERNETES);
        Package::of(component, self.prebuilt.as_deref().or(only_prebuilt)?)
    }

    fn folder(&self, component: Component) -> Result<PathBuf, ComponentError> {
        if let Some(allowed) = &self.allowed
            && !allowed.split(',').any(|name| name == component.name())
        {
            return Err(ComponentError::NotInGroup(component.name()));
        }
        match self.package(component) {
            Some(package) => package.ensure(self.installer.as_ref(), &self.cache),
            None => build::ensure(&self.go, &self.pins, &self.cache, component),
        }
    }
}

fn on_path(program: impl AsRef<Path>) -> Option<PathBuf> {
    env::split_paths(&env::var_os("PATH")?)
        .map(|folder| folder.join(&program))
        .find(|path| path.is_file())
}

/// Where the pin folders are in this source tree.
pub fn pins() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn components(ready: Option<&Path>, kubebuilder: Option<&Path>) -> Components {
        Components {
            pins: pins().to_owned(),
            cache: Cache::at("/nonexistent"),
            ready: ready.map(Path::to_owned),
            kubebuilder: kubebuilder.map(Path::to_owned),
            prebuilt: None,
            allowed: None,
            installer: None,
            // Any attempt to build fails with this name in its error.
            go: PathBuf::from("no-such-go"),
            npm: PathBuf::from("no-such-npm"),
        }
    }

    fn folder_with(names: &[&str]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for name in names {
            fs::write(folder.path().join(name), "").unwrap();
        }
        folder
    }

    #[test]
    fn a_version_picks_a_package_or_the_source() {
        let bare = components(None, None);
        assert_eq!(bare.choose("").unwrap(), None);
        let own = Components { installer: Some(Installer::Manager("conda".into())), ..bare };
        for (wanted, expected) in [
            ("", fetch::IS_SUPPORTED.then_some("1.34.3")),
            ("1.31", Some("1.31.4")),
            ("v1.33.2", Some("1.33.2")),
            ("1.37", None),
            ("1.37.2", None),
            ("source", None),
        ] {
            assert_eq!(own.choose(wanted).unwrap().as_deref(), expected, "{wanted}");
        }
        for wanted in ["1", "1.3", "latest", "../1.2"] {
            assert!(own.choose(wanted).unwrap_err().to_string().contains("choose one of 1.31.4"));
        }
    }

    #[test]
    fn a_missing_go_is_named_before_anything_is_built() {
        let bare = components(None, None);
        assert!(matches!(bare.to_build(&Component::CLUSTER), Err(ComponentError::NoServers)));
        let own = Components {
            installer: Some(Installer::Manager("conda".into())),
            prebuilt: Some("1.34.3".into()),
            ..bare
        };
        assert_eq!(own.to_build(&Component::CLUSTER).unwrap(), []);
        let error = own.to_build(&Component::ALL).unwrap_err().to_string();
        assert!(error.starts_with("go is not on PATH, and keda"), "{error}");
    }

    #[test]
    fn ready_binaries_are_taken_and_nothing_is_built() {
        let folder = folder_with(&["etcd", "helm3"]);
        let own = components(Some(folder.path()), None);
        assert_eq!(own.binary(Binary::Etcd).unwrap(), folder.path().join("etcd"));
        assert_eq!(own.binary(Binary::Helm3).unwrap(), folder.path().join("helm3"));
        let missing = own.binary(Binary::Helm4).unwrap_err();
        assert!(matches!(missing, ComponentError::NotGiven { .. }), "{missing}");
    }

    #[test]
    fn kubebuilders_assets_cover_etcd_the_api_server_and_kubectl_if_it_is_there() {
        let assets = folder_with(&["etcd", "kube-apiserver"]);
        let own = components(None, Some(assets.path()));
        for binary in [Binary::Etcd, Binary::KubeApiserver] {
            assert_eq!(own.binary(binary).unwrap(), assets.path().join(binary.file_name()));
        }
        // These would have to be built, which fails here.
        for binary in [Binary::Kubectl, Binary::KubeControllerManager, Binary::Helm4] {
            let error = own.binary(binary).unwrap_err();
            assert!(!matches!(error, ComponentError::NotGiven { .. }), "{binary:?}: {error}");
        }
    }

    #[test]
    fn assets_that_lack_the_api_server_are_an_error_and_not_a_build() {
        let assets = folder_with(&["etcd"]);
        let error =
            components(None, Some(assets.path())).binary(Binary::KubeApiserver).unwrap_err();
        assert!(matches!(error, ComponentError::NotGiven { .. }), "{error}");
    }

    #[test]
    fn a_folder_of_ready_binaries_goes_before_kubebuilders_assets() {
        let ready = folder_with(&["etcd"]);
        let assets = folder_with(&["etcd"]);
        let own = components(Some(ready.path()), Some(assets.path()));
        assert_eq!(own.binary(Binary::Etcd).unwrap(), ready.path().join("etcd"));
    }

    #[test]
    fn the_crds_of_keda_are_sorted_and_must_be_there() {
        let folder = tempfile::tempdir().unwrap();
        let own = components(Some(folder.path()), None);
        own.crds(Component::Keda).unwrap_err();
        let crds = folder.path().join("keda-crds");
        fs::create_dir(&crds).unwrap();
        assert!(matches!(own.crds(Component::Keda), Err(ComponentError::NotGiven { .. })));
        for name in ["b.yaml", "a.yaml", "README.md"] {
            fs::write(crds.join(name), "").unwrap();
        }
        assert_eq!(own.crds(Component::Keda).unwrap(), [crds.join("a.yaml"), crds.join("b.yaml")]);
    }
}
