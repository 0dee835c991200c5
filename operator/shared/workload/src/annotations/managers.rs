//! Parses the annotations that allow overwriting the images of other field managers.

use belay_api::{limits, names::is_dns1123_subdomain};

use crate::{is_gitops, is_kubectl, text::has_space_or_control};

/// The most managers that `take-over` can list.
const MAX_MANAGERS: usize = 20;

/// The `adopt` annotation, with which a person allows a single takeover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Adopt {
    /// Take the image from this field manager, as long as it still has this value.
    Image { manager: String, value: String },
    /// Take the target from the operator with this Lease.
    Instance {
        /// `NAMESPACE/NAME`.
        lease: String,
    },
}

/// Why `take-over` or `adopt` is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum ManagerError {
    #[error("a field manager's name is empty")]
    EmptyName,
    #[error("a field manager's name is longer than {}", limits::FIELD_MANAGER)]
    LongName,
    #[error("a field manager's name has spaces or control characters")]
    UnprintableName,
    #[error("{0:?} is not an exact field manager name")]
    Wildcard(String),
    #[error("{0} is a person's tool; use adopt to take over once")]
    Kubectl(String),
    #[error("{0} is a GitOps controller and would put its image back")]
    GitOps(String),
    #[error("more than {} managers", MAX_MANAGERS)]
    TooMany,
    #[error("expected MANAGER=IMAGE or instance=NAMESPACE/NAME")]
    MalformedAdopt,
}

/// Parses `take-over`, a comma-separated list of exact names.
pub(super) fn parse_take_over(annotation: &str) -> Result<Vec<String>, ManagerError> {
    let mut managers: Vec<String> = Vec::new();
    for name in annotation.split(',').map(str::trim) {
        check_manager_name(name)?;
        if name.contains(['*', '?']) {
            return Err(ManagerError::Wildcard(name.to_owned()));
        }
        if is_kubectl(name) {
            return Err(ManagerError::Kubectl(name.to_owned()));
        }
        if is_gitops(name) {
            return Err(ManagerError::GitOps(name.to_owned()));
        }
        if managers.len() == MAX_MANAGERS {
            return Err(ManagerError::TooMany);
        }

        if !managers.iter().any(|manager| manager == name) {
            managers.push(name.to_owned());
        }
    }
    Ok(managers)
}

/// Parses `adopt`, which is `MANAGER=IMAGE` or `instance=NAMESPACE/NAME`.
pub(super) fn parse_adopt(annotation: &str) -> Result<Adopt, ManagerError> {
    let (manager, value) = annotation.split_once('=').ok_or(ManagerError::MalformedAdopt)?;
    if manager == "instance" {
        let (namespace, name) = value.split_once('/').ok_or(ManagerError::MalformedAdopt)?;
        if !is_dns1123_subdomain(namespace) || !is_dns1123_subdomain(name) {
            return Err(ManagerError::MalformedAdopt);
        }
        return Ok(Adopt::Instance { lease: value.to_owned() });
    }

    check_manager_name(manager)?;
    if value.is_empty() || value.chars().count() > limits::IMAGE {
        return Err(ManagerError::MalformedAdopt);
    }
    Ok(Adopt::Image { manager: manager.to_owned(), value: value.to_owned() })
}

fn check_manager_name(name: &str) -> Result<(), ManagerError> {
    if name.is_empty() {
        return Err(ManagerError::EmptyName);
    }
    if name.chars().count() > limits::FIELD_MANAGER {
        return Err(ManagerError::LongName);
    }
    if has_space_or_control(name) {
        return Err(ManagerError::UnprintableName);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("spinnaker", &["spinnaker"])]
    #[case("spinnaker, jenkins,spinnaker", &["spinnaker", "jenkins"])]
    #[case("helm", &["helm"])]
    fn managers_are_taken_over_by_name(#[case] value: &str, #[case] expected: &[&str]) {
        assert_eq!(parse_take_over(value).unwrap(), expected);
    }

    #[rstest]
    #[case("")]
    #[case("a,,b")]
    #[case("kubectl")]
    #[case("kubectl-edit")]
    #[case("kubectl-client-side-apply")]
    #[case("argocd-controller")]
    #[case("helm,kustomize-controller")]
    #[case("helm-controller")]
    #[case("*")]
    #[case("spinn*")]
    #[case("two words")]
    #[case("a\u{7}")]
    #[case(&"a".repeat(129))]
    #[case(&(0..21).map(|index| format!("m{index}")).collect::<Vec<_>>().join(","))]
    fn take_over_rejects_kubectl_gitops_and_invalid_names(#[case] value: &str) {
        parse_take_over(value).unwrap_err();
    }

    #[rstest]
    #[case("kubectl-edit=ghcr.io/acme/web:1", "kubectl-edit", "ghcr.io/acme/web:1")]
    #[case("m=a=b", "m", "a=b")]
    #[case("Instance=x", "Instance", "x")]
    fn an_image_is_adopted_from_a_manager(
        #[case] text: &str,
        #[case] manager: &str,
        #[case] value: &str,
    ) {
        let expected = Adopt::Image { manager: manager.to_owned(), value: value.to_owned() };
        assert_eq!(parse_adopt(text).unwrap(), expected);
    }

    #[test]
    fn a_target_is_adopted_from_an_operator() {
        let expected = Adopt::Instance { lease: "ops/belay".to_owned() };
        assert_eq!(parse_adopt("instance=ops/belay").unwrap(), expected);
    }

    #[rstest]
    #[case("")]
    #[case("true")]
    #[case("=x")]
    #[case("m=")]
    #[case("instance=")]
    #[case("instance=ops")]
    #[case("instance=ops/")]
    #[case("instance=ops/a/b")]
    #[case("two words=x")]
    #[case(&format!("m={}", "a".repeat(1025)))]
    fn malformed_adopt_is_rejected(#[case] text: &str) {
        parse_adopt(text).unwrap_err();
    }
}
