//! Detects whether the program runs in a pod.

use std::{fs, path::Path};

use crate::{Environment, nonempty};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Returns the pod's namespace, or `None` outside a pod or without a mounted token.
pub(crate) fn namespace(environment: &Environment) -> Option<String> {
    let (account, variable) = (Path::new(ACCOUNT), |name: &str| nonempty(environment.get(name)));
    variable("KUBERNETES_SERVICE_HOST").and(variable("KUBERNETES_SERVICE_PORT"))?;
    account.join("token").is_file().then(|| {
        let mounted =
            fs::read_to_string(account.join("namespace")).ok().map(|text| text.trim().to_owned());
        variable("POD_NAMESPACE").or(nonempty(mounted.as_ref())).unwrap_or("default").to_owned()
    })
}
