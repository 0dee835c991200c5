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

/// Tables of which only some cases run in their usual group, with parts of those cases' names. The other cases
/// are exhaustive.
const SAMPLED: &[(&str, &[&str])] = &[
    ("operator/adapters:registry own::thirty_days", &["IRSA"]),
    ("operator/adapters:registry own::under_every_fault", &["POD_IDENTITY", "GOOGLE"]),
    ("operator/engine:model cuts::without_keda", &["Story__Roll"]),
    ("operator/engine:model cuts::wherever", &["mode_1"]),
    ("tests/suite:chart guard::helm_is_refused", &["helm_3"]),
    ("tests/suite:chart upgrade::", &["_1"]),
    ("tests/suite:crashes", &["case_1_roll", "sample"]),
    ("tests/suite:hostile forge::a_wait_without_an_end", &["case_1"]),
    ("tests/suite:image_chart an_upgrade_keeps", &["Major__Four", "case_1"]),
    ("tests/suite:image_chart each_container", &["Major__Four"]),
    ("tests/suite:operator clocks::no_verdict", &["ahead", "a_day_back"]),
    ("tests/suite:operator containers::a_bad_annotation", &["_1"]),
    ("tests/suite:operator debug::a_debug_page_replays", &["_1", "_2"]),
    ("tests/suite:operator drivers::an_obstacle", &["case_1", "case_4"]),
    ("tests/suite:operator github::while_github_fails", &["_1"]),
    ("tests/suite:operator ownership::a_helm_rollback", &["Patch"]),
    ("tests/suite:operator ownership::an_image_that_helm_puts_back", &["Patch"]),
    ("tests/suite:operator ownership::what_a_tool_created", &["case_1"]),
    ("tests/suite:operator quiet::at_rest", &["RolledBack", "NoImage", "GithubFails"]),
    ("tests/suite:pause failing::a_rollout_that_ends", &["deleted", "unfollowed"]),
    ("tests/suite:pause foreign::a_pause_from_before", &["case_1"]),
    ("tests/suite:pause sweep::a_claim_of_a_target", &["case_1"]),
    ("tests/suite:plugin doctor::the_doctor_knows_what_helm", &["state_01", "state_02"]),
    ("tests/suite:post_renderer charts::every_chart", &["Four"]),
    ("tests/suite:post_renderer differential::belay_is", &["sample"]),
    ("tests/suite:post_renderer hostile_input::an_image_of_any", &["_1", "_2"]),
    (
        "tests/suite:post_renderer incidents::an_incident",
        &[
            "workload::mode_3",
            "rename_breaks_the_way_back::mode_3",
            "failed_stop::mode_1",
            "switched_off::mode_2",
            "new_value::mode_3",
        ],
    ),
    ("tests/suite:post_renderer stories::a_story_ends", &["ServerSide"]),
];

/// Prefixes of `EXECUTABLE TEST`. The first matching row wins.
const MEMBERS: &[(&str, Group)] = &[
    ("tests/suite:hostile sets::", Group::Exhaustive),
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

    /// The group of a test. Any module named `exhaustive` belongs to that group. A test without a group would
    /// never run, so that is an error.
    pub(super) fn of(executable: &str, test: &str) -> Result<Self> {
        let name = format!("{executable} {test}");
        let sample = SAMPLED.iter().find(|(start, _)| name.starts_with(start));
        if test.split("::").any(|module| module == "exhaustive")
            || sample.is_some_and(|(_, cases)| !cases.iter().any(|case| test.contains(case)))
        {
            return Ok(Self::Exhaustive);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_test_has_a_group_or_is_an_error() {
        assert_eq!(Group::of("operator/api:lib", "a").unwrap(), Group::Units);
        assert_eq!(Group::of("tests/suite:plugin", "why::a").unwrap(), Group::Operator);
        assert_eq!(Group::of("tests/suite:plugin", "krew::a").unwrap(), Group::Krew);
        assert_eq!(Group::of("tests/suite:crashes", "a::case_1_roll").unwrap(), Group::Keda);
        assert_eq!(Group::of("tests/suite:crashes", "another").unwrap(), Group::Exhaustive);
        assert_eq!(Group::of("tests/suite:api", "a::exhaustive::b").unwrap(), Group::Exhaustive);
        Group::of("tests/suite:forgotten", "a").unwrap_err();
    }

    #[test]
    fn no_row_is_hidden_by_an_earlier_one() {
        for (at, (row, _)) in MEMBERS.iter().enumerate() {
            assert!(MEMBERS[..at].iter().all(|(earlier, _)| !row.starts_with(earlier)), "{row}");
        }
    }
}
