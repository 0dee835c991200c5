//! Finds labels that give monitoring another version than the one that runs. Belay changes only
//! images, so the labels keep what the chart last rendered.

use belay_engine::version::Version;
use belay_plugin_core::facts::live::tag;
use serde_json::Value;

/// The labels from which OpenTelemetry, Datadog, Istio and Kiali take a workload's version.
const VERSION_LABELS: [&str; 4] = [
    "app.kubernetes.io/version",
    "tags.datadoghq.com/version",
    "service.istio.io/canonical-revision",
    "version",
];

/// Returns the labels that name another version than `image`, each as `KEY=VALUE`.
pub(super) fn find_outdated(labels: &Value, image: &str) -> Vec<String> {
    let Some(running) = version_numbers(&tag(image)) else { return Vec::new() };

    let mut outdated = Vec::new();
    for key in VERSION_LABELS {
        let Some(value) = labels[key].as_str() else { continue };
        // A value without a dot, such as Istio's `v1`, names no release.
        if value.contains('.') && version_numbers(value).is_some_and(|numbers| numbers != running) {
            outdated.push(format!("{key}={value}"));
        }
    }
    outdated
}

/// Returns the major, minor and patch numbers of the version in `text`.
fn version_numbers(text: &str) -> Option<[u64; 3]> {
    let version = Version::find(text)?;
    Some([0, 1, 2].map(|index| version.number(index)))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case("app.kubernetes.io/version", "4.0.0", "till:4.1.0", true)]
    #[case("tags.datadoghq.com/version", "v4.0.0", "till:4.0.1-slim", true)]
    #[case("app.kubernetes.io/version", "4.1.0", "till:v4.1.0-debian-12-r3", false)]
    #[case("version", "v1", "till:4.1.0", false)]
    #[case("helm.sh/chart", "till-0.3.0", "till:4.1.0", false)]
    #[case("app.kubernetes.io/version", "4.0.0", "till:main", false)]
    fn label_is_outdated_only_if_it_names_another_release(
        #[case] key: &str,
        #[case] value: &str,
        #[case] image: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(find_outdated(&json!({ key: value }), image).len(), usize::from(expected));
    }
}
