//! Gives hooks, Jobs and CronJobs the same image as their workload, so that a release runs one
//! version.

use belay_ownership::{Element, FieldPath};
use serde_json::Value;

use super::{FetchError, FieldDecision, FieldVerdict, hooks::is_hook, reference, version_of};

/// A workload's live image that is kept instead of the chart's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptImage {
    /// For example `Deployment shop/web`.
    pub workload: String,
    pub namespace: String,
    pub container: String,
    pub chart: String,
    pub live: String,
}

/// The image of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image<'o> {
    pub path: FieldPath,
    /// `containers` or `initContainers`.
    pub list: &'static str,
    pub container: &'o str,
    pub image: &'o str,
}

/// Whether an object takes its image from a workload.
pub fn follows(object: &Value) -> bool {
    is_hook(object) || object["apiVersion"] == "batch/v1"
}

/// Whether the decision needs the live object. A Job's template is immutable, and Helm recreates
/// only hooks.
pub fn is_immutable(object: &Value) -> bool {
    object["kind"] == "Job" && !is_hook(object)
}

/// Returns the images in an object of a built-in kind.
pub fn images(object: &Value) -> Vec<Image<'_>> {
    let pod = match (object["apiVersion"].as_str(), object["kind"].as_str()) {
        (Some("v1"), Some("Pod")) => "spec",
        (Some("batch/v1"), Some("CronJob")) => "spec.jobTemplate.spec.template.spec",
        (Some("batch/v1" | "apps/v1"), _) => "spec.template.spec",
        _ => return Vec::new(),
    };
    let mut images = Vec::new();
    for list in ["containers", "initContainers"] {
        let path = FieldPath::of_fields(pod.split('.').chain([list]));
        let containers = path.value_in(object).and_then(Value::as_array);
        images.extend(containers.into_iter().flatten().filter_map(|one| {
            let (container, image) = (one["name"].as_str()?, one["image"].as_str()?);
            let item = path.clone().join(Element::item("name", container));
            Some(Image { path: item.join(Element::field("image")), list, container, image })
        }));
    }
    images
}

/// Decides each container whose rendered image equals that of a kept workload. Images are never
/// stripped here, since Helm is their only owner. `live` is the live object if it [is
/// immutable](is_immutable).
pub fn decide(
    object: &Value,
    namespace: &str,
    live: Result<Option<&Value>, &FetchError>,
    kept: &[KeptImage],
) -> Vec<FieldVerdict> {
    let verdict = |Image { path, container, image, .. }| {
        let (live_image, reason) = live_image(image, namespace, kept)?;
        let warning = match live {
            Ok(None) => {
                kept.iter().find(|one| one.chart == image && one.live != live_image).map(|other| {
                    format!("gets {live_image}, but {} runs {}", other.workload, other.live)
                })
            }
            Err(FetchError::Forbidden(why)) => Some(format!("may not run {live_image}: {why}")),
            _ => None,
        };
        let (decision, value, reason) = match live {
            Ok(None) => (FieldDecision::Preserve, live_image.into(), reason),
            Ok(Some(job)) => {
                let reason = "the Job exists, and its template cannot change".to_owned();
                (FieldDecision::Preserve, path.value_in(job)?.clone(), reason)
            }
            Err(FetchError::Forbidden(why)) => {
                let reason = format!("warning: it may not run {live_image}: {why}");
                (FieldDecision::Pass, Value::Null, reason)
            }
            Err(FetchError::Failed(why)) => {
                (FieldDecision::Fail, Value::Null, format!("the Job could not be read: {why}"))
            }
        };
        let verdict = FieldVerdict::new(decision, path, (image.into(), value), reason);
        Some(FieldVerdict { container: Some(container.to_owned()), warning, ..verdict })
    };
    images(object).into_iter().filter_map(verdict).collect()
}

/// Returns the live image that replaces a rendered one, and the workload that it comes from.
/// Workloads in the same namespace are preferred. Among those the lowest version wins, so that a
/// migration never runs ahead of the code.
fn live_image<'k>(
    image: &str,
    namespace: &str,
    kept: &'k [KeptImage],
) -> Option<(&'k str, String)> {
    let mut same = kept.iter().filter(|one| one.chart == image);
    let version = |image: &str| version_of(reference(image)?.tag()?);
    let first = same.clone().min_by_key(|one| (one.namespace != namespace, version(&one.live)))?;
    let reason = match same.find(|one| one.live != first.live) {
        Some(other) => {
            format!("as {}; warning: {} runs {}", first.workload, other.workload, other.live)
        }
        None => format!("as {}", first.workload),
    };
    Some((&first.live, reason))
}

/// Whether a hook that bypasses the post-renderer runs a different version than its workload. If
/// the release record does not show the workload's rendered image, any version in the same
/// repository counts.
pub fn is_skewed(hook: &str, chart: Option<&str>, live: &str) -> bool {
    let is_a_version = || {
        reference(hook).zip(reference(live)).is_some_and(|(hook, live)| {
            hook.repository() == live.repository()
                && hook.tag().is_none_or(|tag| {
                    tag == "latest" || live.tag() == Some(tag) || version_of(tag).is_some()
                })
        })
    };
    hook != live && chart.map_or_else(is_a_version, |chart| chart == hook)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[test]
    fn a_hook_with_a_fixed_tag_gets_its_digest_or_is_skewed() {
        let (chart, live) = ("web:main".to_owned(), format!("web:main@sha256:{}", "a".repeat(64)));
        assert!(is_skewed(&chart, None, &live));
        let (workload, namespace, container) = Default::default();
        let kept = [KeptImage { workload, namespace, container, chart, live }];
        assert_eq!(live_image("web:main", "", &kept).unwrap().0, kept[0].live);
    }

    #[rstest]
    #[case::the_lowest_version("shop", "web:1.9.0")]
    #[case::its_own_namespace("stage", "web:2.0.0")]
    fn of_workloads_that_differ_one_leads(#[case] namespace: &str, #[case] expected: &str) {
        let kept =
            [("shop", "1.10.0"), ("stage", "2.0.0"), ("shop", "1.9.0")].map(|(namespace, tag)| {
                KeptImage {
                    workload: String::new(),
                    container: String::new(),
                    namespace: namespace.to_owned(),
                    chart: "web:1.0.0".to_owned(),
                    live: format!("web:{tag}"),
                }
            });
        let (image, reason) = live_image("web:1.0.0", namespace, &kept).unwrap();
        assert_eq!((image, reason.contains("warning")), (expected, true));
    }
}
