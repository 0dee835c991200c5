//! Builds a fake workload for `explain`, with the running image and the annotations from the
//! options.

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    annotations::AnnotationProblem,
    observed::WorkloadFacts,
    settings::Settings,
    workload::{WorkloadKind, WorkloadObject},
};
use kube::api::ObjectMeta;
use serde_json::{Value, json};

use crate::cli;

/// The image repository if none is given. It is never contacted.
const PLACEHOLDER_IMAGE: &str = "registry.invalid/explained";
/// The name of the container if none is given.
const PLACEHOLDER_CONTAINER: &str = "app";

/// Returns the default settings, except that they allow the annotation `image-check: skip`.
pub(super) fn settings() -> Settings {
    Settings { image_check_skip: true, ..Settings::default() }
}

pub(super) fn build_workload(arguments: &cli::Explain, settings: &Settings) -> WorkloadFacts {
    let prefix = &settings.prefix;
    let mut annotations = arguments.annotations.with_prefix(prefix);
    let repo = arguments.repository.to_string();
    annotations.insert(prefix.key(AnnotationKey::Repo), repo);

    let image = arguments.annotations.get(AnnotationKey::Image).unwrap_or(PLACEHOLDER_IMAGE);
    let image = match &arguments.running {
        Some(tag) => format!("{image}:{tag}"),
        None => image.to_owned(),
    };

    let names =
        arguments.annotations.get(AnnotationKey::Container).unwrap_or(PLACEHOLDER_CONTAINER);
    let pod = pod_spec(names, &image);

    let metadata = ObjectMeta {
        name: Some("explained".to_owned()),
        annotations: Some(annotations),
        ..ObjectMeta::default()
    };
    let data = json!({ "spec": { "template": { "spec": pod } } });
    let deployment = WorkloadObject::from_parts(WorkloadKind::Deployment, metadata, &data);
    let release_key = prefix.key(AnnotationKey::Release);
    WorkloadFacts::from_object(&deployment, &release_key)
}

/// Builds a pod with every container that the annotation `container` names, such as
/// `app,init:migrate`. The annotation parser reports invalid names later.
fn pod_spec(container_names: &str, image: &str) -> Value {
    let mut init_containers = Vec::new();
    let mut containers = Vec::new();
    for name in container_names.split(',').map(str::trim) {
        match name.strip_prefix("init:") {
            Some(name) => init_containers.push(json!({ "name": name, "image": image })),
            None => containers.push(json!({ "name": name, "image": image })),
        }
    }
    json!({ "initContainers": init_containers, "containers": containers })
}

/// Formats problems with the names of options instead of annotation keys.
pub(super) fn describe_problems(problems: &[AnnotationProblem], settings: &Settings) -> String {
    let mut messages = Vec::new();
    for problem in problems {
        let name = settings.prefix.strip(&problem.key).unwrap_or(&problem.key);
        let as_option = AnnotationProblem { key: format!("--{name}"), ..problem.clone() };
        messages.push(as_option.to_string());
    }
    messages.join("; ")
}
