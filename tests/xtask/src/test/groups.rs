//! The groups of tests: which tests belong to each, and what each needs.

use anyhow::{Context as _, Result};
use belay_components::Component;
use clap::ValueEnum;

/// A group of tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Group {
    /// Crates by themselves and documentation examples. Starts no server.
    Units,
    /// The image as a pod runs it, the archives, `cargo install --git`. Makes a release build. Needs git,
    /// `unshare` and user namespaces.
    // This runs beside the unit tests, which have no deadlines that its build could make them miss.
    Packages,
    /// `cargo xtask cross`. Needs a package manager for conda-forge.
    Cross,
    /// The post-renderer, by itself and under both Helms; the guide.
    PostRenderer,
    /// The test bed: real servers, scripted GitHub, faults, clean-up.
    Testbed,
    /// The operator, its chart and the kubectl plugin on the real control plane.
    Operator,
    /// Everything that needs the real KEDA or its CRDs. Needs Go.
    Keda,
    /// `belay` and Helm as in a pod. Needs `unshare` and user namespaces.
    Pod,
    /// The chart's alerts under the real Prometheus. Needs Debian's apt.
    Alerts,
    /// The real Argo Rollouts and Argo CD. Needs Go, git and a package manager for conda-forge.
    Argo,
    /// The chart's operator and real pods on a real kubelet. Needs root, cgroups v1 and Debian's apt.
    Node,
    /// The demo, with and without KEDA and Argo Rollouts. Needs Go.
    Demo,
    /// The guide's recipes for helmfile, kustomize and OpenTofu. Needs a package manager for conda-forge.
    Tools,
    /// The plugin installed by krew. Needs Go.
    Krew,
    /// The scripted GitHub against GitHub's OpenAPI description. Needs npm.
    Openapi,
    /// All cases of the long tables, such as crashes and the Helm matrix; kills and fuzzing. Needs Go.
    Exhaustive,
}

/// Prefixes of `EXECUTABLE TEST`. The first matching row wins.
const MEMBERS: &[(&str, Group)] = &[
    ("tests/suite:keda", Group::Exhaustive),
    ("tests/tools:kills", Group::Exhaustive),
    ("tests/suite:post_renderer agreement::in_a_pod", Group::Pod),
    ("tests/tools:demo with_nothing_but_rust", Group::Units),
    ("tests/suite:operator argo::", Group::Argo),
    ("tests/tools:demo", Group::Demo),
    ("tests/suite:plugin krew::", Group::Krew),
    ("tests/suite:guide tools::", Group::Tools),
    ("tests/suite:node", Group::Node),
    ("tests/suite:packages", Group::Packages),
    ("tests/testkit:github_openapi", Group::Openapi),
    ("operator/adapters:cluster pauses::", Group::Keda),
    ("tests/suite:chart alerts::", Group::Alerts),
    ("tests/suite:chart admission::", Group::Keda),
    ("tests/suite:chart uninstall::", Group::Keda),
    ("tests/suite:guide examples::", Group::Keda),
    ("tests/suite:guide pages::from_the_installation", Group::Keda),
    ("tests/suite:crashes", Group::Keda),
    ("tests/suite:pause", Group::Keda),
    ("operator/adapters:cluster", Group::Operator),
    ("operator/adapters:registry", Group::Operator),
    ("tests/suite:api", Group::Operator),
    ("tests/suite:chart", Group::Operator),
    ("tests/suite:hostile", Group::Operator),
    ("tests/suite:operator", Group::Operator),
    ("tests/suite:ownership", Group::Operator),
    ("tests/suite:plugin", Group::Operator),
    ("post-renderer:", Group::PostRenderer),
    ("tests/suite:guide", Group::PostRenderer),
    ("tests/suite:image_chart", Group::PostRenderer),
    ("tests/suite:post_renderer", Group::PostRenderer),
    ("tests/suite:testbed", Group::Testbed),
    ("tests/testkit:", Group::Testbed),
    ("operator/", Group::Units),
    ("plugins/", Group::Units),
    ("tests/components:", Group::Units),
    ("tests/dist:", Group::Units),
    ("tests/suite:lib", Group::Units),
    ("tests/suite:rollouts", Group::Units),
    ("tests/tools:", Group::Units),
    ("tests/xtask:", Group::Units),
];

impl Group {
    /// What `cargo xtask test` runs: these need neither Go nor npm.
    pub(super) const DEFAULT: [Self; 4] =
        [Self::Units, Self::PostRenderer, Self::Testbed, Self::Operator];

    pub(super) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// The group of a test. A test without a group would never run, so that is an error.
    pub(super) fn of(executable: &str, test: &str) -> Result<Self> {
        if test.split("::").any(is_exhaustive) {
            return Ok(Self::Exhaustive);
        }
        let name = format!("{executable} {test}");
        let row = MEMBERS.iter().find(|(start, _)| name.starts_with(start));
        row.map(|(_, group)| *group)
            .with_context(|| format!("{name} belongs to no group: add it to {}", file!()))
    }

    pub(super) fn needs(self, component: Component) -> bool {
        match component {
            Component::Keda => matches!(self, Self::Keda | Self::Demo | Self::Exhaustive),
            Component::ArgoRollouts => matches!(self, Self::Argo | Self::Demo),
            Component::ArgoCd => self == Self::Argo,
            Component::Tools => self == Self::Tools,
            Component::Cross => self == Self::Cross,
            Component::Krew => self == Self::Krew,
            _ => {
                Component::CLUSTER.contains(&component)
                    && !matches!(self, Self::Units | Self::Openapi | Self::Cross)
            }
        }
    }
}

/// Whether the name of a module, function, case or value starts with the word `exhaustive`. rstest
/// puts a number before the last two, as in `case_2_exhaustive_late`.
fn is_exhaustive(name: &str) -> bool {
    let after_number = name.split('_').skip_while(|word| word.parse::<u32>().is_err()).nth(1);
    [name.split('_').next(), after_number].contains(&Some("exhaustive"))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("operator/api:lib", "a", Some(Group::Units))]
    #[case("operator/api:lib", "a_non_exhaustive_enum", Some(Group::Units))]
    #[case("tests/suite:plugin", "why::a", Some(Group::Operator))]
    #[case("tests/suite:plugin", "krew::a", Some(Group::Krew))]
    #[case("tests/suite:api", "a::exhaustive::b", Some(Group::Exhaustive))]
    #[case("tests/suite:api", "a::exhaustive_b", Some(Group::Exhaustive))]
    #[case("tests/suite:api", "a::case_02_exhaustive_b", Some(Group::Exhaustive))]
    #[case("tests/suite:api", "a::case_1_b::is_on_2_exhaustive_true_", Some(Group::Exhaustive))]
    #[case("tests/suite:forgotten", "a", None)]
    fn every_test_has_a_group_or_is_an_error(
        #[case] executable: &str,
        #[case] test: &str,
        #[case] group: Option<Group>,
    ) {
        assert_eq!(Group::of(executable, test).ok(), group);
    }

    #[test]
    fn no_row_is_hidden_by_an_earlier_one() {
        for (at, (row, _)) in MEMBERS.iter().enumerate() {
            assert!(MEMBERS[..at].iter().all(|(earlier, _)| !row.starts_with(earlier)), "{row}");
        }
    }
}
