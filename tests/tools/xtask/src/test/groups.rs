//! The groups of tests: which tests belong to each, and what each needs.

use std::time::Duration;

use belay_components::Component;
use clap::ValueEnum;
use serde::Deserialize;

/// A group of tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Group {
    /// The crates by themselves. Needs only Rust.
    Units,
    /// The examples in doc comments. Needs only Rust.
    Examples,
    /// The slow searches in the operator's rules. Needs only Rust.
    Searches,
    /// The image as a pod runs it, the archives, `cargo install --git`. Makes a release build.
    /// Needs git, `unshare` and user namespaces.
    // This runs beside the unit tests, because they have no deadlines to miss during its build.
    Packages,
    /// `cargo xtask cross`. Needs a package manager for conda-forge.
    Cross,
    /// The download of servers without a package manager, against a mock channel.
    Fetch,
    /// Each main feature once, on one control plane and under both Helms.
    Smoke,
    /// The post-renderer under both Helms; the rest of the guide.
    PostRenderer,
    /// The test bed: real servers and their clean-up.
    Testbed,
    /// The operator, its chart and the kubectl plugin on the real control plane.
    Operator,
    /// The chart's policies on the oldest Kubernetes that Belay supports. Needs a package manager
    /// for conda-forge.
    Oldest,
    /// The dashboard in headless Chromium, and the static checks of its script. Needs `chromium`,
    /// `chromedriver` and npm.
    Browser,
    /// Everything that needs the real KEDA or its CRDs. Needs Go.
    Keda,
    /// `belay` and Helm as in a pod. Needs `unshare` and user namespaces.
    Pod,
    /// The chart's alerts under the real Prometheus. Needs Debian's apt.
    Alerts,
    /// The real Argo Rollouts and Argo CD. Needs Go, git and a package manager for conda-forge.
    Argo,
    /// The chart's operator and real pods on a real kubelet. Needs root, cgroups v1 and Debian's
    /// apt.
    Node,
    /// Upgrades from two earlier releases, which it compiles. Needs a clone with its history.
    Upgrade,
    /// The demo, with and without KEDA and Argo Rollouts. Needs Go.
    Demo,
    /// The guide's recipes for helmfile, kustomize and OpenTofu. Needs a package manager for
    /// conda-forge.
    Tools,
    /// The plugin installed by krew. Needs Go.
    Krew,
    /// The scripted GitHub against GitHub's OpenAPI description. Needs npm.
    Openapi,
    /// All cases of the long tables, such as crashes and the stories of Helm, and kills. Needs
    /// Go.
    Exhaustive,
    /// Long random searches on a control plane. `--all` leaves them to `cargo xtask soak`.
    Soak,
}

impl Group {
    /// What `cargo xtask test` runs. No test of another executable may claim to be in these.
    pub(super) const DEFAULT: [Self; 2] = [Self::Units, Self::Smoke];

    /// What `cargo xtask test --all` runs.
    pub(super) fn all() -> Vec<Self> {
        Self::value_variants().iter().copied().filter(|group| *group != Self::Soak).collect()
    }

    pub(super) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// The group of one test. It is that of its executable, unless its path has the word `soak`,
    /// `exhaustive` or `searches`, or a module or function that starts with `needs_GROUP`.
    pub(super) fn of_test(self, test: &str) -> Self {
        for group in [Self::Soak, Self::Exhaustive, Self::Searches] {
            if test.split("::").any(|name| starts_with_word(name, &group.name())) {
                return group;
            }
        }

        let needs =
            test.split("::").filter_map(|name| name.strip_prefix("needs_")?.split('_').next());
        let mut groups = needs.filter_map(|name| Self::from_str(name, false).ok());
        groups.find(|group| !Self::DEFAULT.contains(group)).unwrap_or(self)
    }

    /// How long one of its executables may run before the runner takes it for hung. This is several
    /// times what the slowest needs on two cores.
    pub(super) fn deadline(self) -> Duration {
        match self {
            // These compile, or play long tables.
            Self::Packages
            | Self::Cross
            | Self::Node
            | Self::Upgrade
            | Self::Exhaustive
            | Self::Soak => Duration::from_hours(3),
            _ => Duration::from_mins(40),
        }
    }

    /// The programs that its tests start. Cargo builds only those of a test's own package.
    pub(super) fn programs(self) -> &'static [&'static str] {
        match self {
            _ if !self.has_cluster() => &[],
            Self::Packages => &["belay", "belay-operator", "kubectl-release", "dist"],
            Self::Demo | Self::Testbed => {
                &["belay", "belay-operator", "kubectl-release", "demo", "testbed"]
            }
            _ => &["belay", "belay-operator", "kubectl-release"],
        }
    }

    pub(super) fn needs(self, component: Component) -> bool {
        match component {
            Component::Keda => matches!(self, Self::Keda | Self::Demo | Self::Exhaustive),
            Component::ArgoRollouts => matches!(self, Self::Argo | Self::Demo),
            Component::ArgoCd => self == Self::Argo,
            Component::Tools => self == Self::Tools,
            Component::Cross => self == Self::Cross,
            Component::Krew => self == Self::Krew,
            _ => Component::CLUSTER.contains(&component) && self.has_cluster(),
        }
    }

    /// Whether its tests may start a control plane.
    pub(super) fn has_cluster(self) -> bool {
        !matches!(
            self,
            Self::Units
                | Self::Examples
                | Self::Searches
                | Self::Openapi
                | Self::Cross
                | Self::Fetch
        )
    }
}

/// Whether the name of a module, function, case or value starts with this word. rstest puts a
/// number before the last two, as in `case_2_exhaustive_late`.
fn starts_with_word(name: &str, word: &str) -> bool {
    let after_number = name.split('_').skip_while(|part| part.parse::<u32>().is_err()).nth(1);
    [name.split('_').next(), after_number].contains(&Some(word))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(Group::Units, "a", Group::Units)]
    #[case(Group::Units, "a_non_exhaustive_enum", Group::Units)]
    #[case(Group::Units, "searches::cuts::a", Group::Searches)]
    #[case(Group::PostRenderer, "why::needs_an_approval", Group::PostRenderer)]
    #[case(Group::Operator, "needs_krew::a", Group::Krew)]
    #[case(Group::Operator, "a::needs_keda_to_pause", Group::Keda)]
    #[case(Group::Operator, "needs_keda::exhaustive::b", Group::Exhaustive)]
    #[case(Group::Operator, "a::exhaustive_b", Group::Exhaustive)]
    #[case(Group::Operator, "a::case_02_exhaustive_b", Group::Exhaustive)]
    #[case(Group::Operator, "a::case_1_b::is_on_2_exhaustive_true_", Group::Exhaustive)]
    #[case(Group::Operator, "a::case_3_soak_b::is_on_2_exhaustive_true_", Group::Soak)]
    fn a_name_can_move_a_test_to_another_group(
        #[case] own: Group,
        #[case] test: &str,
        #[case] expected: Group,
    ) {
        assert_eq!(own.of_test(test), expected);
    }
}
