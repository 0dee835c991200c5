//! How each component is built: its package, flags and version stamps.
//!
//! There are two recipes. A complete main module is built inside Go's module cache, so that its own
//! `replace` lines and `go.sum` (from the checksummed zip) apply. etcd's server and Kubernetes
//! replace sibling modules with folders that their zips lack, so they are built from the pin
//! folder, whose `go.mod` lists every dependency.

/// One toolchain builds all components. A second one could not reuse any cached package.
pub const GO_TOOLCHAIN: &str = "go1.27.3";

/// A pinned module: one folder beside this crate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Component {
    Etcd,
    /// kube-apiserver, kube-controller-manager, kube-scheduler and kubectl.
    Kubernetes,
    Helm3,
    Helm4,
    /// The small registry of go-containerregistry.
    Registry,
    /// The KEDA operator, unmodified.
    Keda,
    ArgoRollouts,
    /// Argo CD, with the Redis that it needs. Its module cannot be built, so it comes only
    /// prebuilt.
    ArgoCd,
    /// krew, which installs the plugin, and the validator of its manifests.
    Krew,
    /// helmfile, kustomize, Ansible, and OpenTofu with three providers. Only prebuilt.
    Tools,
    /// A Rust compiler with the standard libraries of macOS and Windows. Only prebuilt.
    Cross,
    /// actionlint, cargo-deny, lychee and shellcheck. Only prebuilt.
    Linters,
}

/// A binary of a component.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Binary {
    Etcd,
    KubeApiserver,
    KubeControllerManager,
    KubeScheduler,
    Kubectl,
    /// Helm 3, named `helm3`
    Helm3,
    /// Helm 4, named `helm4`
    Helm4,
    /// The registry, named `registry`: go-containerregistry's `cmd/registry`, or a link to `crane`
    Registry,
    /// The KEDA operator, named `keda-operator`
    KedaOperator,
    RolloutsController,
    /// `argocd`, which also runs each of Argo CD's servers
    ArgoCd,
    Redis,
    Krew,
    ValidateKrewManifest,
    Helmfile,
    Kustomize,
    /// `tofu`; its providers are in `../plugins`
    Tofu,
    /// `python3`, which has Ansible. Ansible's own scripts do not survive the move into the cache.
    Python,
    Rustc,
    Actionlint,
    CargoDeny,
    Lychee,
    Shellcheck,
}

/// Where the build runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recipe {
    InModule,
    InPin,
}

impl Component {
    /// In the order they are installed: what most tests need comes first.
    pub const ALL: [Self; 12] = [
        Self::Etcd,
        Self::Registry,
        Self::Kubernetes,
        Self::Helm3,
        Self::Helm4,
        Self::Keda,
        Self::Krew,
        Self::ArgoRollouts,
        Self::ArgoCd,
        Self::Tools,
        Self::Cross,
        Self::Linters,
    ];

    /// What the demo and most tests need. All of these come prebuilt.
    pub const CLUSTER: [Self; 5] =
        [Self::Etcd, Self::Registry, Self::Kubernetes, Self::Helm3, Self::Helm4];

    /// The folder's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Kubernetes => "kubernetes",
            Self::Helm3 => "helm3",
            Self::Helm4 => "helm4",
            Self::Registry => "registry",
            Self::Keda => "keda",
            Self::ArgoRollouts => "argo-rollouts",
            Self::ArgoCd => "argo-cd",
            Self::Krew => "krew",
            Self::Tools => "tools",
            Self::Cross => "cross",
            Self::Linters => "linters",
        }
    }

    /// Whether it has no pin, and so is only available from conda-forge.
    pub(crate) fn is_only_prebuilt(self) -> bool {
        matches!(self, Self::ArgoCd | Self::Tools | Self::Cross | Self::Linters)
    }

    /// The Go module that the pin names.
    pub fn module(self) -> &'static str {
        match self {
            Self::Etcd => "go.etcd.io/etcd/server/v3",
            Self::Kubernetes => "k8s.io/kubernetes",
            Self::Helm3 => "helm.sh/helm/v3",
            Self::Helm4 => "helm.sh/helm/v4",
            Self::Registry => "github.com/google/go-containerregistry",
            Self::Keda => "github.com/kedacore/keda/v2",
            Self::ArgoRollouts => "github.com/argoproj/argo-rollouts",
            Self::ArgoCd => "github.com/argoproj/argo-cd/v3",
            Self::Krew => "sigs.k8s.io/krew",
            Self::Tools | Self::Cross | Self::Linters => "",
        }
    }

    /// Its binaries, in build order.
    pub fn binaries(self) -> &'static [Binary] {
        match self {
            Self::Etcd => &[Binary::Etcd],
            Self::Kubernetes => &[
                Binary::KubeApiserver,
                Binary::KubeControllerManager,
                Binary::Kubectl,
                Binary::KubeScheduler,
            ],
            Self::Helm3 => &[Binary::Helm3],
            Self::Helm4 => &[Binary::Helm4],
            Self::Registry => &[Binary::Registry],
            Self::Keda => &[Binary::KedaOperator],
            Self::ArgoRollouts => &[Binary::RolloutsController],
            Self::ArgoCd => &[Binary::ArgoCd, Binary::Redis],
            Self::Krew => &[Binary::Krew, Binary::ValidateKrewManifest],
            Self::Tools => &[Binary::Helmfile, Binary::Kustomize, Binary::Tofu, Binary::Python],
            Self::Cross => &[Binary::Rustc],
            Self::Linters => {
                &[Binary::Actionlint, Binary::CargoDeny, Binary::Lychee, Binary::Shellcheck]
            }
        }
    }

    /// Roughly how many minutes two cores take to build it.
    pub(crate) fn build_minutes(self) -> u32 {
        match self {
            Self::Kubernetes => 15,
            Self::Keda | Self::ArgoRollouts => 6,
            Self::Helm3 | Self::Helm4 => 2,
            _ => 1,
        }
    }

    /// The flags of `go build`, without the version stamps.
    pub(crate) fn build_flags(self) -> Vec<&'static str> {
        let mut flags = vec!["-trimpath", "-buildvcs=false"];
        // CI builds KEDA, and nearly all of it is scalers that no test runs, so it is not
        // optimised.
        if self == Self::Keda {
            flags.push("-gcflags=all=-N -l -dwarf=false");
        }
        flags
    }

    pub(crate) fn recipe(self) -> Recipe {
        match self {
            Self::Etcd | Self::Kubernetes => Recipe::InPin,
            _ => Recipe::InModule,
        }
    }

    /// The folder of CRDs inside the module, if it has any.
    pub(crate) fn crds(self) -> Option<&'static str> {
        match self {
            Self::Keda => Some("config/crd/bases"),
            Self::ArgoRollouts => Some("manifests/crds"),
            _ => None,
        }
    }

    /// The linker variables that hold versions. Without them, a server reports `v0.0.0-master` and
    /// Helm assumes Kubernetes 1.20.
    ///
    /// `version` is the pinned version. `client_go` is that of the module's `k8s.io/client-go`,
    /// from which Helm's release builds also derive their default Kubernetes version.
    pub(crate) fn stamps(self, version: &str, client_go: Option<&str>) -> Vec<(String, String)> {
        let stamp = |variable: &str, value: &str| (variable.to_owned(), value.to_owned());
        match self {
            Self::Kubernetes => {
                let (major, minor) = major_minor(version);
                let variable = |name| format!("k8s.io/component-base/version.{name}");
                vec![
                    (variable("gitVersion"), version.to_owned()),
                    (variable("gitMajor"), major),
                    (variable("gitMinor"), minor),
                    // The module zip does not carry the commit.
                    (variable("gitCommit"), "unknown".to_owned()),
                    (variable("gitTreeState"), "archive".to_owned()),
                ]
            }
            Self::Helm3 => {
                let mut stamps = vec![stamp("helm.sh/helm/v3/internal/version.version", version)];
                if let Some(client_go) = client_go {
                    let (_, minor) = major_minor(client_go);
                    for package in ["pkg/chartutil", "pkg/lint/rules"] {
                        let variable = |name| format!("helm.sh/helm/v3/{package}.{name}");
                        stamps.push((variable("k8sVersionMajor"), "1".to_owned()));
                        stamps.push((variable("k8sVersionMinor"), minor.clone()));
                    }
                }
                stamps
            }
            // Helm 4 derives the Kubernetes version from its build information.
            Self::Helm4 => vec![stamp("helm.sh/helm/v4/internal/version.version", version)],
            Self::Keda => vec![stamp("github.com/kedacore/keda/v2/version.Version", version)],
            Self::Krew => vec![stamp("sigs.k8s.io/krew/internal/version.gitTag", version)],
            // Their versions are constants in the source.
            Self::Etcd
            | Self::Registry
            | Self::ArgoRollouts
            | Self::ArgoCd
            | Self::Tools
            | Self::Cross
            | Self::Linters => Vec::new(),
        }
    }
}

impl Binary {
    pub fn all() -> impl Iterator<Item = Self> {
        Component::ALL.into_iter().flat_map(|component| component.binaries().iter().copied())
    }

    pub fn file_name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::KubeApiserver => "kube-apiserver",
            Self::KubeControllerManager => "kube-controller-manager",
            Self::KubeScheduler => "kube-scheduler",
            Self::Kubectl => "kubectl",
            Self::Helm3 => "helm3",
            Self::Helm4 => "helm4",
            Self::Registry => "registry",
            Self::KedaOperator => "keda-operator",
            Self::RolloutsController => "rollouts-controller",
            Self::ArgoCd => "argocd",
            Self::Redis => "redis-server",
            Self::Krew => "krew",
            Self::ValidateKrewManifest => "validate-krew-manifest",
            Self::Helmfile => "helmfile",
            Self::Kustomize => "kustomize",
            Self::Tofu => "tofu",
            Self::Python => "python3",
            Self::Rustc => "rustc",
            Self::Actionlint => "actionlint",
            Self::CargoDeny => "cargo-deny",
            Self::Lychee => "lychee",
            Self::Shellcheck => "shellcheck",
        }
    }

    pub fn component(self) -> Component {
        match self {
            Self::Etcd => Component::Etcd,
            Self::KubeApiserver
            | Self::KubeControllerManager
            | Self::KubeScheduler
            | Self::Kubectl => Component::Kubernetes,
            Self::Helm3 => Component::Helm3,
            Self::Helm4 => Component::Helm4,
            Self::Registry => Component::Registry,
            Self::KedaOperator => Component::Keda,
            Self::RolloutsController => Component::ArgoRollouts,
            Self::ArgoCd | Self::Redis => Component::ArgoCd,
            Self::Krew | Self::ValidateKrewManifest => Component::Krew,
            Self::Helmfile | Self::Kustomize | Self::Tofu | Self::Python => Component::Tools,
            Self::Rustc => Component::Cross,
            Self::Actionlint | Self::CargoDeny | Self::Lychee | Self::Shellcheck => {
                Component::Linters
            }
        }
    }

    pub(crate) fn package(self) -> &'static str {
        match self {
            Self::Etcd => "go.etcd.io/etcd/server/v3",
            Self::KubeApiserver => "k8s.io/kubernetes/cmd/kube-apiserver",
            Self::KubeControllerManager => "k8s.io/kubernetes/cmd/kube-controller-manager",
            Self::KubeScheduler => "k8s.io/kubernetes/cmd/kube-scheduler",
            Self::Kubectl => "k8s.io/kubernetes/cmd/kubectl",
            Self::Helm3 | Self::Helm4 => "./cmd/helm",
            Self::Registry => "./cmd/registry",
            Self::KedaOperator => "./cmd/operator",
            Self::RolloutsController => "./cmd/rollouts-controller",
            Self::Krew => "./cmd/krew",
            Self::ValidateKrewManifest => "./cmd/validate-krew-manifest",
            _ => ".",
        }
    }

    /// Whether the ecosystem's `KUBEBUILDER_ASSETS` convention covers it.
    pub(crate) fn in_kubebuilder_assets(self) -> bool {
        matches!(self, Self::Etcd | Self::KubeApiserver | Self::Kubectl)
    }
}

/// Splits `v1.37.2` into `1` and `37`. Malformed input gives empty parts, which a version test
/// catches.
fn major_minor(version: &str) -> (String, String) {
    let mut parts = version.trim_start_matches('v').split('.').map(str::to_owned);
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn every_binary_is_listed_by_its_component_once() {
        let all: Vec<_> = Binary::all().collect();
        assert_eq!(all.len(), all.iter().collect::<HashSet<_>>().len());
        for binary in all {
            assert!(binary.component().binaries().contains(&binary), "{binary:?}");
        }
    }

    #[test]
    fn stamps_carry_the_pinned_version() {
        let stamps = Component::Kubernetes.stamps("v1.37.2", None);
        let find = |end: &str| {
            stamps.iter().find(|(name, _)| name.ends_with(end)).map(|(_, value)| value.as_str())
        };
        assert_eq!(find("gitVersion"), Some("v1.37.2"));
        assert_eq!(find("gitMajor"), Some("1"));
        assert_eq!(find("gitMinor"), Some("37"));
        let helm = Component::Helm3.stamps("v3.22.0", Some("v0.37.0"));
        assert!(
            helm.contains(&("helm.sh/helm/v3/pkg/chartutil.k8sVersionMinor".into(), "37".into()))
        );
    }
}
