//! Recognizes field managers by name.
//!
//! `managedFields` records only the name of whoever wrote an image. Belay must tell from that name
//! whether the writer is a deployment tool, whose image it may replace, or a person or a GitOps
//! controller, whose image it must leave alone.

/// Whether a field manager is Helm. Programs that embed Helm use their own file name, and Helm
/// before 3.7 used the name of Go's HTTP client.
pub fn is_helm(manager: &str) -> bool {
    const EMBEDDING_PROGRAMS: [&str; 2] = ["terraform-provider-helm", "pulumi-resource-kubernetes"];

    // Helm used the second name before version 3.7.
    matches!(manager, "helm" | "Go-http-client")
        || EMBEDDING_PROGRAMS.iter().any(|program| manager.starts_with(program))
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

/// Whether a manager is `kubectl apply`, on the client side or on the server side.
pub fn is_kubectl_apply(manager: &str, uses_server_side_apply: bool) -> bool {
    manager == if uses_server_side_apply { "kubectl" } else { "kubectl-client-side-apply" }
}

/// Whether a manager is the bare name of a program with which people work by hand. `rollout undo`
/// writes under that name, while commands that edit a field have their own, such as `kubectl-set`.
pub fn is_interactive_tool(manager: &str) -> bool {
    // The API server takes the name of the program's file, which a version manager may have called
    // `kubectl1.34.3` or `kubectl-v1.34.3`.
    let is_version = |text: &str| text.chars().all(|letter| "0123456789.-_v".contains(letter));
    let file = manager.trim_end_matches(".exe");
    ["kubectl", "oc", "k9s"].iter().any(|tool| file.strip_prefix(tool).is_some_and(is_version))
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
    /// Whether the manager is one of these tools. `uses_server_side_apply` says how it wrote.
    pub fn contains(self, manager: &str, uses_server_side_apply: bool) -> bool {
        is_helm(manager)
            // A server-side apply under this name does not come from `kubectl apply`.
            || (manager == "kubectl-client-side-apply" && !uses_server_side_apply)
            || self.migrate_from == Some(manager)
            || self.take_over.iter().any(|listed| listed == manager)
    }

    /// Whether an update may take over an image that the manager owns but has not changed.
    pub fn may_take_image_from(self, manager: &str, uses_server_side_apply: bool) -> bool {
        // `kubectl apply --server-side` co-owns every image that it leaves unchanged.
        self.contains(manager, uses_server_side_apply)
            || (manager == "kubectl" && uses_server_side_apply)
    }
}

/// Whether a manager writes whole manifests, as opposed to a person who edits one field.
pub(crate) fn writes_manifests(manager: &str) -> bool {
    // `kubectl apply` writes as `kubectl` with `--server-side`, and else under the longer name.
    // Commands that edit one field have names such as `kubectl-set`.
    is_helm(manager)
        || is_gitops(manager)
        || matches!(manager, "kubectl" | "kubectl-client-side-apply")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("kubectl", true)]
    #[case("oc.exe", true)]
    #[case("k9s", true)]
    #[case("kubectl1.34.3", true)]
    #[case("kubectl-v1.34.3.exe", true)]
    #[case("kubectl-annotate", false)]
    #[case("octopus", false)]
    fn a_tool_is_recognized_with_a_version_in_its_name(
        #[case] manager: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(is_interactive_tool(manager), expected);
    }

    #[rstest]
    #[case("argocd-controller", true)]
    #[case("argocd-application-controller", true)]
    #[case("argocd", true)]
    #[case("argocdish", false)]
    #[case("kustomize-controller", true)]
    #[case("helm-controller", true)]
    #[case("helm", false)]
    fn gitops_controllers_are_recognized_by_name(#[case] manager: &str, #[case] expected: bool) {
        assert_eq!(is_gitops(manager), expected);
    }
}
