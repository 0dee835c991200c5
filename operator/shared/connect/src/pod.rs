//! Detects whether the program runs in a pod.

use std::{fs, path::Path};

use crate::{Environment, variable};

const SERVICE_ACCOUNT_FOLDER: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Returns the pod's namespace, or `None` outside a pod or without a mounted token. It is
/// chosen as kubectl and Helm choose it: `POD_NAMESPACE`, then the mounted file, then `default`.
pub(crate) fn read_namespace(environment: &Environment) -> Option<String> {
    let folder = Path::new(SERVICE_ACCOUNT_FOLDER);
    let is_in_pod = variable(environment, "KUBERNETES_SERVICE_HOST").is_some()
        && variable(environment, "KUBERNETES_SERVICE_PORT").is_some()
        && folder.join("token").is_file();
    if !is_in_pod {
        return None;
    }

    if let Some(namespace) = variable(environment, "POD_NAMESPACE") {
        return Some(namespace.to_owned());
    }
    let mounted = fs::read_to_string(folder.join("namespace")).unwrap_or_default();
    match mounted.trim() {
        "" => Some("default".to_owned()),
        namespace => Some(namespace.to_owned()),
    }
}
