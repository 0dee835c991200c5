//! Builds a fake workload for `explain`, with the running image and the annotations from the
//! options.

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    annotations::Problem,
    observed::WorkloadFacts,
    settings::Settings,
    workload::{WorkloadKind, WorkloadObject},
};
use kube::api::ObjectMeta;
use serde_json::json;

use crate::cli;

/// The image repository if none is given. It is never contacted.
const PLACEHOLDER_IMAGE: &str = "registry.invalid/explained";

/// Returns settings that allow every annotation.
pub(super) fn settings() -> Settings {
    Settings { image_check_skip: true, ..Settings::default() }
}

pub(super) fn workload(arguments: &cli::Explain, settings: &Settings) -> WorkloadFacts {
    let prefix = &settings.prefix;
    let mut annotations = arguments.annotations.under(prefix);
    let repo = arguments.repository.to_string();
    annotations.insert(prefix.key(AnnotationKey::Repo), repo);

    let image = arguments.annotations.get(AnnotationKey::Image).unwrap_or(PLACEHOLDER_IMAGE);
    let image = match &arguments.running {
        Some(tag) => format!("{image}:{tag}"),
        None => image.to_owned(),
    };

    let container = |name: &str| json!({ "name": name, "image": image });
    // Create every named container. The annotation parser reports invalid names.
    let names = arguments.annotations.get(AnnotationKey::Container).unwrap_or("app");
    let (init, ordinary): (Vec<_>, Vec<_>) =
        names.split(',').map(str::trim).partition(|name| name.starts_with("init:"));
    let init = init.iter().filter_map(|name| name.strip_prefix("init:"));
    let init: Vec<_> = init.map(container).collect();
    let ordinary: Vec<_> = ordinary.into_iter().map(container).collect();
    let pod = json!({ "initContainers": init, "containers": ordinary });

    let metadata = ObjectMeta {
        name: Some("explained".to_owned()),
        annotations: Some(annotations),
        ..ObjectMeta::default()
    };
    let data = json!({ "spec": { "template": { "spec": pod } } });
    let deployment = WorkloadObject::from_parts(WorkloadKind::Deployment, metadata, &data);
    let release = prefix.key(AnnotationKey::Release);
    WorkloadFacts::of(&deployment, &release)
}

/// Formats problems with the names of options instead of annotation keys.
pub(super) fn describe_problems(problems: &[Problem], settings: &Settings) -> String {
    let option = |problem: &Problem| {
        let name = settings.prefix.strip(&problem.key).unwrap_or(&problem.key);
        let option = format!("--{name}");
        Problem { key: option, ..problem.clone() }.to_string()
    };
    problems.iter().map(option).collect::<Vec<_>>().join("; ")
}
