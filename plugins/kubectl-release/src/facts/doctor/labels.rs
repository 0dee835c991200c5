//! Finds labels that give monitoring another version than the one that runs. Belay changes only
//! images, so the labels keep what the chart last rendered.

use belay_engine::version::Version;
use serde_json::Value;

use crate::facts::live::tag;

/// The labels from which OpenTelemetry, Datadog, Istio and Kiali take a workload's version.
const VERSION_LABELS: [&str; 4] = [
    "app.kubernetes.io/version",
    "tags.datadoghq.com/version",
    "service.istio.io/canonical-revision",
    "version",
];

/// Returns each as `KEY=VALUE`. A value such as Istio's `v1` names no release, and does not count.
pub(super) fn outdated(labels: &Value, image: &str) -> Vec<String> {
    let numbers =
        |text: &str| Version::find(text).map(|version| [0, 1, 2].map(|at| version.number(at)));
    let Some(running) = numbers(&tag(image)) else { return Vec::new() };
    let outdated = |key: &str| {
        let value = labels[key].as_str().filter(|value| value.contains('.'))?;
        (numbers(value)? != running).then(|| format!("{key}={value}"))
    };
    VERSION_LABELS.into_iter().filter_map(outdated).collect()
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
    fn only_another_release_counts(
        #[case] key: &str,
        #[case] value: &str,
        #[case] image: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(outdated(&json!({ key: value }), image).len(), usize::from(expected));
    }
}
