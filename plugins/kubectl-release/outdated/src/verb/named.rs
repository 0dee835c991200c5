//! Finds the workloads that the argument names: one workload, or those of a Helm release.

use belay_plugin_core::{Cluster, Error};

use crate::facts::{ImageUse, main_image, main_image_of_release};

pub(super) struct Named {
    /// The image that the steps are for.
    pub main: ImageUse,
    /// The images of all other workloads than the one of `main`.
    pub others: Vec<ImageUse>,
    pub is_release: bool,
}

/// Keeps the images of the workload that `NAME` or `KIND/NAME` names. If there is none, it keeps
/// those of the Helm release of that name.
pub(super) fn keep(
    uses: &mut Vec<ImageUse>,
    name: &str,
    cluster: &Cluster,
) -> Result<Named, Error> {
    let (kind, bare_name) = name.split_once('/').unwrap_or(("", name));
    let kind = kind.split('.').next().unwrap_or_default().to_lowercase();
    let kind = match kind.as_str() {
        "sts" => "statefulset",
        "ds" => "daemonset",
        "cj" => "cronjob",
        other => other,
    };
    let is_workload =
        |used: &ImageUse| used.name == bare_name && used.kind.plural().starts_with(kind);
    let is_release = !uses.iter().any(is_workload);
    let is_named = |used: &ImageUse| {
        if is_release {
            used.setup.helm_release.as_deref() == Some(name)
        } else {
            is_workload(used)
        }
    };
    let mut others: Vec<_> = uses.extract_if(.., |used| !is_named(used)).collect();

    let main = if is_release { main_image_of_release(uses) } else { main_image(uses) };
    let Some(main) = main.cloned() else {
        let namespace = &cluster.namespace;
        let message = format!("found no workload or Helm release {name} in namespace {namespace}");
        return Err(Error::not_found(message).with_hint(cluster.kubectl("release outdated")));
    };
    if !is_release && let Some(other) = uses.iter().find(|other| other.kind != main.kind) {
        return Err(Error::usage(format!(
            "several workloads are called {name}; name {} or {}",
            main.workload(),
            other.workload()
        )));
    }

    others.extend(uses.iter().filter(|used| !used.is_same_workload(&main)).cloned());
    Ok(Named { main, others, is_release })
}
