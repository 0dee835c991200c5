//! One version for a release: hooks, Jobs and CronJobs run the image that their workload runs.

use belay_ownership::{Element, FieldPath};
use serde_json::Value;

use super::{FieldDecision, FieldVerdict, Unread, reference, version_of};

/// An image of a workload that is kept against the chart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptImage {
    /// `Deployment shop/web`
    pub workload: String,
    /// The workload's namespace.
    pub namespace: String,
    /// The image as the chart renders it.
    pub chart: String,
    /// The image that runs.
    pub live: String,
}

/// The image of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image<'o> {
    /// The field.
    pub path: FieldPath,
    /// `containers` or `initContainers`.
    pub list: &'static str,
    /// The container's name.
    pub container: &'o str,
    /// The image.
    pub image: &'o str,
}

/// Whether an object is a hook of Helm's.
pub fn is_hook(object: &Value) -> bool {
    object["metadata"]["annotations"].get("helm.sh/hook").is_some()
}

/// Whether an object takes its version from a workload.
pub fn follows(object: &Value) -> bool {
    is_hook(object) || object["apiVersion"] == "batch/v1"
}

/// Whether the decision needs the live object: the template of a Job cannot change, and only a hook
/// is created anew.
pub fn is_immutable(object: &Value) -> bool {
    object["kind"] == "Job" && !is_hook(object)
}

/// The images of an object of one of Kubernetes' own kinds.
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

/// Decides about each container whose image is the same string as a kept one. Nothing is stripped:
/// Helm is the only owner. `live` is the object itself, where it [is immutable](is_immutable).
pub fn decide(
    object: &Value,
    namespace: &str,
    live: Result<Option<&Value>, &Unread>,
    kept: &[KeptImage],
) -> Vec<FieldVerdict> {
    let verdict = |Image { path, container, image, .. }| {
        let (leader, reason) = leader(image, namespace, kept)?;
        let (decision, value, reason) = match live {
            Ok(None) => (FieldDecision::Preserve, leader.into(), reason),
            Ok(Some(job)) => {
                let reason = "the Job exists, and its template cannot change".to_owned();
                (FieldDecision::Preserve, path.value_in(job)?.clone(), reason)
            }
            Err(Unread::Forbidden(why)) => {
                let reason = format!("warning: it may not run {leader}: {why}");
                (FieldDecision::Pass, Value::Null, reason)
            }
            Err(Unread::Failed(why)) => {
                (FieldDecision::Fail, Value::Null, format!("the Job could not be read: {why}"))
            }
        };
        let verdict = FieldVerdict::new(decision, path, (image.into(), value), reason);
        Some(FieldVerdict { container: Some(container.to_owned()), ..verdict })
    };
    images(object).into_iter().filter_map(verdict).collect()
}

/// The live image for a rendered one, and whose it is. Workloads of the same namespace come first.
/// Where they differ the lowest version counts, so that no migration runs ahead of any code.
fn leader<'k>(image: &str, namespace: &str, kept: &'k [KeptImage]) -> Option<(&'k str, String)> {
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

/// Whether a hook that no post-renderer sees runs another version than its workload. A release
/// record may not tell the workload's rendered image; then any version of its repository counts.
pub fn is_skewed(hook: &str, chart: Option<&str>, live: &str) -> bool {
    let is_a_version = || {
        reference(hook).zip(reference(live)).is_some_and(|(hook, live)| {
            hook.repository() == live.repository()
                && hook.tag().is_none_or(|tag| tag == "latest" || version_of(tag).is_some())
        })
    };
    hook != live && chart.map_or_else(is_a_version, |chart| chart == hook)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::the_lowest_version("shop", "web:1.9.0")]
    #[case::its_own_namespace("stage", "web:2.0.0")]
    fn of_workloads_that_differ_one_leads(#[case] namespace: &str, #[case] expected: &str) {
        let kept =
            [("shop", "1.10.0"), ("stage", "2.0.0"), ("shop", "1.9.0")].map(|(namespace, tag)| {
                KeptImage {
                    workload: String::new(),
                    namespace: namespace.to_owned(),
                    chart: "web:1.0.0".to_owned(),
                    live: format!("web:{tag}"),
                }
            });
        let (image, reason) = leader("web:1.0.0", namespace, &kept).unwrap();
        assert_eq!((image, reason.contains("warning")), (expected, true));
    }
}
