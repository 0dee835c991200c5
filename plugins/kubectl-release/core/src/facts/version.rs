//! Detects version skew between the plugin and the operator.

use std::{cmp::Ordering, fmt};

use belay_engine::image::ImageRef;
use kube::ResourceExt as _;

use crate::facts::snapshot::slim::Deployment;

/// The version label that the chart sets.
const VERSION_LABEL: &str = "app.kubernetes.io/version";
/// The name of the operator's container in the chart.
const CONTAINER_NAME: &str = "operator";

/// How the plugin's version compares to the operator's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Skew {
    /// The minor versions are equal, or cannot be compared.
    None,
    PluginIsOlder,
    PluginIsNewer,
}

/// Compares the major and minor versions.
pub fn skew(plugin: &str, operator: &str) -> Skew {
    let (Some(plugin), Some(operator)) = (major_minor(plugin), major_minor(operator)) else {
        return Skew::None;
    };
    match plugin.cmp(&operator) {
        Ordering::Less => Skew::PluginIsOlder,
        Ordering::Equal => Skew::None,
        Ordering::Greater => Skew::PluginIsNewer,
    }
}

/// A version, and the commit if it is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Build {
    pub version: String,
    pub commit: Option<String>,
}

impl Build {
    /// Returns an operator's build. `announced` is the `VERSION+COMMIT` on its Lease. The commit
    /// counts only if that version is the Deployment's, because the annotation stays on the Lease
    /// after its operator has been replaced.
    pub fn for_operator(version: String, announced: Option<&str>) -> Self {
        let commit = announced.and_then(|build| build.strip_prefix(&version)?.strip_prefix('+'));
        let commit = commit.filter(|hash| hash.bytes().all(|byte| byte.is_ascii_hexdigit()));
        Self { commit: commit.map(str::to_owned), version }
    }

    /// Whether the two are known to be different builds.
    pub fn differs_from(&self, other: &Self) -> bool {
        if is_version(&self.version) && is_version(&other.version) && self.version != other.version
        {
            return true;
        }
        self.commit.is_some() && other.commit.is_some() && self.commit != other.commit
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{}", self.version)?;
        if let Some(commit) = &self.commit {
            write!(f, ", commit {commit}")?;
        }
        Ok(())
    }
}

/// Parses the major and minor numbers of a version.
fn major_minor(version: &str) -> Option<(u64, u64)> {
    let mut parts = version.trim_start_matches('v').split('.');
    let major = parts.next()?.parse().ok()?;
    let minor = parts.next()?.parse().ok()?;
    Some((major, minor))
}

fn is_version(text: &str) -> bool {
    major_minor(text).is_some()
}

/// Returns an operator's version without a leading `v`. The image tag is preferred to the chart's
/// label, because it is what runs.
pub fn operator_version(deployment: &Deployment) -> Option<String> {
    let containers = &deployment.spec.template.spec.containers;
    let container =
        containers.iter().find(|container| container.name == CONTAINER_NAME).or(containers.first());
    let image = container.and_then(|container| container.image.as_deref());
    let image = image.and_then(|image| image.parse::<ImageRef>().ok());

    let version = match image.as_ref().and_then(ImageRef::tag) {
        Some(tag) if is_version(tag) => tag,
        _ => deployment.labels().get(VERSION_LABEL)?,
    };
    Some(version.trim_start_matches('v').to_owned())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case("0.3.2", "0.3.1", Skew::None)]
    #[case("0.3.2", "v0.3.9", Skew::None)]
    #[case("0.3.2", "0.4.0", Skew::PluginIsOlder)]
    #[case("1.0.0", "0.9.0", Skew::PluginIsNewer)]
    #[case("0.3.2", "main", Skew::None)]
    fn skew_depends_only_on_the_major_and_minor_versions(
        #[case] plugin: &str,
        #[case] operator: &str,
        #[case] expected: Skew,
    ) {
        assert_eq!(skew(plugin, operator), expected);
    }

    #[rstest]
    #[case::same("0.3.2", Some("0.3.2+aa"), false)]
    #[case::another_commit("0.3.2", Some("0.3.2+bb"), true)]
    #[case::another_patch("0.3.1", None, true)]
    #[case::built_without_git("0.3.2", Some("0.3.2"), false)]
    #[case::left_by_another_version("0.3.2", Some("0.3.20+bb"), false)]
    #[case::no_hash("0.3.2", Some("0.3.2+\u{1b}[2J"), false)]
    #[case::no_version("main", None, false)]
    fn builds_differ_only_if_that_is_known(
        #[case] version: &str,
        #[case] announced: Option<&str>,
        #[case] differs: bool,
    ) {
        let plugin = Build { version: "0.3.2".to_owned(), commit: Some("aa".to_owned()) };
        let operator = Build::for_operator(version.to_owned(), announced);
        assert_eq!(plugin.differs_from(&operator), differs);
    }

    #[rstest]
    #[case("registry.example/belay-operator:v0.3.1", Some("0.3.0"), Some("0.3.1"))]
    #[case("registry.example/belay-operator:main", Some("0.3.0"), Some("0.3.0"))]
    #[case("registry.example/belay-operator@sha256:00", None, None)]
    fn image_tag_is_preferred_to_the_version_label(
        #[case] image: &str,
        #[case] label: Option<&str>,
        #[case] expected: Option<&str>,
    ) {
        let deployment = serde_json::from_value(json!({
            "metadata": {"labels": label.map(|label| json!({VERSION_LABEL: label}))},
            "spec": {"selector": {}, "template": {"spec": {"containers": [
                {"name": "operator", "image": image}]}}},
        }))
        .unwrap();
        assert_eq!(operator_version(&deployment).as_deref(), expected);
    }
}
