//! Recognizes field managers by name.

/// Whether a field manager is Helm. Programs that embed Helm use their own file name, and Helm
/// before 3.7 used the name of Go's HTTP client.
pub fn is_helm(manager: &str) -> bool {
    matches!(manager, "helm" | "Go-http-client")
        || ["terraform-provider-helm", "pulumi-resource-kubernetes"]
            .iter()
            .any(|name| manager.starts_with(name))
}

/// Whether a manager is a GitOps controller, which would revert Belay's image.
pub fn is_gitops(manager: &str) -> bool {
    // Older versions of Argo CD use plain `argocd`.
    manager == "argocd"
        || manager.starts_with("argocd-")
        || matches!(manager, "kustomize-controller" | "helm-controller")
}

/// Whether a manager is a person's kubectl.
pub fn is_kubectl(manager: &str) -> bool {
    manager.starts_with("kubectl")
}

/// The deployment tools of a workload. Belay replaces their image without asking.
#[derive(Debug, Clone, Copy)]
pub struct DeploymentTools<'a> {
    /// The field manager of a previous operator, from the chart's value `migrateFrom`.
    pub migrate_from: Option<&'a str>,
    /// The managers in the annotation `take-over`.
    pub take_over: &'a [String],
}

impl DeploymentTools<'_> {
    /// `applies` says whether the manager wrote with server-side apply.
    pub fn contains(self, manager: &str, applies: bool) -> bool {
        is_helm(manager)
            // A server-side apply under this name does not come from `kubectl apply`.
            || (manager == "kubectl-client-side-apply" && !applies)
            || self.migrate_from == Some(manager)
            || self.take_over.iter().any(|listed| listed == manager)
    }

    /// Whether an update may take an image that the manager owns, but that it has not changed.
    pub fn may_lose_image(self, manager: &str, applies: bool) -> bool {
        // `kubectl apply --server-side` co-owns every image that it leaves unchanged.
        self.contains(manager, applies) || (manager == "kubectl" && applies)
    }
}

/// Whether a manager writes whole manifests, as opposed to a person who edits one field.
pub(crate) fn writes_manifests(manager: &str) -> bool {
    is_helm(manager)
        || is_gitops(manager)
        || matches!(manager, "kubectl" | "kubectl-client-side-apply")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("argocd-controller", true)]
    #[case("argocd-application-controller", true)]
    #[case("argocd", true)]
    #[case("argocdish", false)]
    #[case("kustomize-controller", true)]
    #[case("helm-controller", true)]
    #[case("helm", false)]
    fn gitops_controllers_are_known(#[case] manager: &str, #[case] expected: bool) {
        assert_eq!(is_gitops(manager), expected);
    }
}
