//! Selects the field managers whose fields `--fields all` keeps, and the fields that it always
//! keeps.
//!
//! What a controller writes is meant to stay. What a person or another deployer writes is not, or
//! a forgotten `kubectl edit` would override the chart forever.

use std::str::FromStr;

use belay_ownership::{Element, FieldPath, Identity, PathError, Query, Segment};
use belay_workload::{is_gitops, is_helm, is_interactive_tool};

use super::Settings;

/// The `--keep-owner` keyword for every field manager that satisfies [`is_controller`].
pub const CONTROLLERS: &str = "controllers";

/// The `--keep-owner` keyword for every controller that writes through the `scale` subresource.
pub const AUTOSCALERS: &str = "autoscalers";

/// Field managers of interactive tools and other deployers, in lower case. Each also matches names
/// that continue with `-`, `_`, `.` or a space. Browsers and HTTP libraries are listed because the
/// manager name defaults to the start of the User-Agent.
#[rustfmt::skip]
const NOT_CONTROLLERS: &[&str] = &[
    // Desktop programs and dashboards.
    "aptakube", "dashboard", "freelens", "googlecloudconsole", "headlamp", "kubenav",
    "kubernetes-dashboard", "lens", "mozilla", "node-fetch", "octant", "openlens", "portainer",
    "rancher",
    // Scripts.
    "curl", "httpie", "microk8s.kubectl", "postmanruntime", "wget",
    // Deployers. Ansible appears as OpenAPI-Generator.
    "ansible", "fleetagent", "hashicorp", "helmfile", "kapp", "kpt", "nelm", "openapi-generator",
    "opentofu", "pulumi", "skaffold", "spinnaker", "terraform", "tilt", "werf",
    // The API server's name for whoever wrote the object before its fields were tracked.
    "before-first-apply",
];

/// Whether `--keep-owner` may name this manager. People's tools are excluded, because a forgotten
/// manual edit would be kept forever.
pub fn may_be_listed(manager: &str) -> bool {
    let is_persons_tool = is_interactive_tool(manager) || manager.starts_with("kubectl-");
    !is_persons_tool && !is_helm(manager)
}

/// Whether a manager is neither an interactive tool nor a deployer.
pub fn is_controller(manager: &str) -> bool {
    let name = manager.to_ascii_lowercase();
    let is_known_tool = NOT_CONTROLLERS.iter().any(|tool| {
        name.strip_prefix(tool)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '_', '.', ' ']))
    });
    may_be_listed(manager) && !is_gitops(manager) && !is_known_tool
}

impl Settings {
    /// Whether `--keep-owner` selects this owner.
    pub fn keeps_fields_of(&self, owner: &Identity) -> bool {
        if self.is_named_by_keep_owner(owner) {
            return true;
        }

        let has_keyword = self.keep_owners.iter().any(|word| {
            word == CONTROLLERS || (word == AUTOSCALERS && owner.subresource() == "scale")
        });
        has_keyword && is_controller(owner.manager()) && !self.is_helm(owner)
    }

    /// Whether this owner's fields are kept even if the chart's earlier value is unknown. A doubt
    /// must never reset an autoscaler, an injected certificate, or an owner that the user has
    /// named.
    pub fn is_kept_in_doubt(&self, owner: &Identity) -> bool {
        self.keeps_fields_of(owner)
            && (self.is_named_by_keep_owner(owner)
                || owner.subresource() == "scale"
                || owner.manager() == "cert-manager-cainjector")
    }

    /// Whether `--keep-owner` selects this owner by its name, rather than by a keyword.
    pub(crate) fn is_named_by_keep_owner(&self, owner: &Identity) -> bool {
        self.keep_owners.iter().any(|name| name == owner.manager())
    }
}

/// A value of `--keep-field`: `KIND/NAME:.PATH`. It also covers the fields below the path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeepField {
    kind: String,
    name: String,
    path: Query,
}

impl KeepField {
    pub fn new(kind: &str, name: &str, path: &FieldPath) -> Self {
        Self { kind: kind.to_owned(), name: name.to_owned(), path: path.into() }
    }

    pub(crate) fn covers(&self, kind: &str, name: &str, path: &FieldPath) -> bool {
        let segments = self.path.segments();
        let elements = path.elements();
        self.kind.eq_ignore_ascii_case(kind)
            && self.name == name
            && segments.len() <= elements.len()
            && segments.iter().zip(elements).all(|(segment, element)| selects(segment, element))
    }
}

fn selects(segment: &Segment, element: &Element) -> bool {
    match (segment, element) {
        (Segment::One(Element::Key(part)), Element::Key(key)) => part.is_part_of(key),
        (Segment::One(wanted), _) => wanted == element,
        (Segment::All, _) => true,
    }
}

impl std::fmt::Display for KeepField {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}:{}", self.kind, self.name, self.path)
    }
}

/// Why a value of `--keep-field` is invalid.
#[derive(Debug, thiserror::Error)]
pub enum KeepFieldError {
    #[error("expected KIND/NAME:.PATH, such as Secret/tls:.data")]
    Form,
    #[error("{0}: {problem}", problem = .0.problem)]
    Path(PathError),
}

impl FromStr for KeepField {
    type Err = KeepFieldError;

    fn from_str(text: &str) -> Result<Self, KeepFieldError> {
        let (kind, rest) = text.split_once('/').ok_or(KeepFieldError::Form)?;
        // A Role's name may contain colons.
        let colon = rest.find(":.").or_else(|| rest.find(":[")).ok_or(KeepFieldError::Form)?;
        let path = rest[colon + 1..].parse::<Query>().map_err(KeepFieldError::Path)?;
        Ok(Self { kind: kind.to_owned(), name: rest[..colon].to_owned(), path })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(
        true,
        "cert-manager-cainjector clusterrole-aggregation-controller manager lensman kappa"
    )]
    #[case(false, "kubectl-edit k9s node-fetch Mozilla Lens dashboard-api GoogleCloudConsole curl")]
    #[case(false, "helm argocd-controller kustomize-controller Terraform pulumi-kubernetes-1a2b")]
    fn tools_of_people_and_deployers_are_not_controllers(
        #[case] expected: bool,
        #[case] managers: &str,
    ) {
        for manager in managers.split(' ') {
            assert_eq!(is_controller(manager), expected, "{manager}");
        }
    }

    #[rstest]
    #[case("Hook/a:b:.webhooks[name=x].ca", Some(true))]
    #[case("hook/a:b:.webhooks[*].ca", Some(true))]
    #[case("Hook/a:b:.webhooks", Some(true))]
    #[case("Hook/a:b:.webhooks[name=y]", Some(false))]
    #[case("Hook/a:b:.webhooks[name=x].ca.more", Some(false))]
    #[case("Hook/a:.webhooks", Some(false))]
    #[case(".webhooks", None)]
    #[case("Hook/a:b:.webhooks[", None)]
    fn a_kept_field_covers_what_is_below_it(#[case] text: &str, #[case] expected: Option<bool>) {
        let list = FieldPath::of_fields(["webhooks"]);
        let path = list.join(Element::item("name", "x")).join(Element::field("ca"));
        let field = text.parse::<KeepField>().ok();
        assert_eq!(field.map(|field| field.covers("Hook", "a:b", &path)), expected);
    }
}
