//! Workloads that `kubectl apply` deploys. It brings back the image of their file, unless the file
//! passes through `belay`.

use belay_api::{AnnotationPrefix, shell::ClusterFlags};
use kube::{ResourceExt as _, api::DynamicObject};

pub fn is_applied_by_kubectl(workload: &DynamicObject) -> bool {
    workload.managed_fields().iter().any(|entry| {
        let manager = entry.manager.as_deref();
        manager == Some("kubectl-client-side-apply")
            || (manager == Some("kubectl") && entry.operation.as_deref() == Some("Apply"))
    })
}

/// Returns the commands that apply the manifests on their standard input.
pub fn pipe_through_belay(
    namespace: &str,
    prefix: &AnnotationPrefix,
    flags: &ClusterFlags,
) -> String {
    // In a pipe, `belay` must be told the cluster.
    let mut options = flags.for_helm().to_owned();
    if options.is_empty() {
        options.push_str(r#" --kube-context="$(kubectl config current-context)""#);
    }
    if *prefix != AnnotationPrefix::default() {
        options = format!("{options} --annotation-prefix={prefix}");
    }

    let apply = flags.kubectl(format!("apply -n {namespace} -f -"));
    format!("belay -n {namespace}{options} | {apply}")
}
