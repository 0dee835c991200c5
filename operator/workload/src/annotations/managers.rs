//! Parses the annotations that allow overwriting the images of other field managers.

use belay_api::limits;

use crate::{is_gitops, is_kubectl};

/// Limit on the managers in `take-over`.
const MAX_MANAGERS: usize = 20;

/// The `adopt` annotation: a one-time takeover.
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

/// Parses `take-over`, a comma-separated list of exact names.
pub(super) fn take_over(value: &str) -> Result<Vec<String>, String> {
    let mut managers: Vec<String> = Vec::new();
    for name in value.split(',').map(str::trim) {
        check_manager(name)?;
        if name.contains(['*', '?']) {
            return Err(format!("{name:?} is not an exact field manager name"));
        }
        if is_kubectl(name) {
            return Err(format!("{name} is a person's tool; use adopt to take over once"));
        }
        if is_gitops(name) {
            return Err(format!("{name} is a GitOps controller and would put its image back"));
        }
        if managers.len() == MAX_MANAGERS {
            return Err(format!("more than {MAX_MANAGERS} managers"));
        }
        if !managers.iter().any(|one| one == name) {
            managers.push(name.to_owned());
        }
    }
    Ok(managers)
}

/// Parses `adopt`: `MANAGER=VALUE` or `instance=NAMESPACE/NAME`.
pub(super) fn adopt(value: &str) -> Result<Adopt, String> {
    let expected = || "expected MANAGER=IMAGE or instance=NAMESPACE/NAME".to_owned();
    let (manager, value) = value.split_once('=').ok_or_else(expected)?;
    if manager == "instance" {
        let is_name = |name: &str| {
            belay_api::names::is_dns1123_subdomain(name) && name.len() <= limits::OBJECT_NAME
        };
        return match value.split_once('/') {
            Some((namespace, name)) if is_name(namespace) && is_name(name) => {
                Ok(Adopt::Instance { lease: value.to_owned() })
            }
            _ => Err(expected()),
        };
    }
    check_manager(manager)?;
    if value.is_empty() || value.chars().count() > limits::IMAGE {
        return Err(expected());
    }
    Ok(Adopt::Image { manager: manager.to_owned(), value: value.to_owned() })
}

fn check_manager(name: &str) -> Result<(), String> {
    let is_printable = |c: char| !c.is_control() && !c.is_whitespace();
    match name.chars().count() {
        0 => Err("a field manager's name is empty".to_owned()),
        length if length > limits::FIELD_MANAGER => {
            Err(format!("a field manager's name is longer than {}", limits::FIELD_MANAGER))
        }
        _ if !name.chars().all(is_printable) => {
            Err("a field manager's name has spaces or control characters".to_owned())
        }
        _ => Ok(()),
    }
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
        assert_eq!(take_over(value).unwrap(), expected);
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
    #[case(&(0..21).map(|n| format!("m{n}")).collect::<Vec<_>>().join(","))]
    fn persons_gitops_and_patterns_are_refused(#[case] value: &str) {
        take_over(value).unwrap_err();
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
        assert_eq!(adopt(text).unwrap(), expected);
    }

    #[test]
    fn a_target_is_adopted_from_an_operator() {
        let expected = Adopt::Instance { lease: "ops/belay".to_owned() };
        assert_eq!(adopt("instance=ops/belay").unwrap(), expected);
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
    fn anything_else_adopts_nothing(#[case] text: &str) {
        adopt(text).unwrap_err();
    }
}
