//! Tells what a 404 says is missing.
//!
//! A proxy's page has that code too, and so has a webhook's error about some other object. Taking
//! either for the object's absence would look like a deletion, or like a first install. So an
//! object is gone only if the answer is a `NotFound` with its kind and its name.

use kube::core::Status;

/// How the API server answers in plain text for an API group that it does not serve.
const UNSERVED_GROUP: &str = "404 page not found";

/// What the API server has said does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missing {
    Object,
    Namespace,
    /// The kind is not served, for example because its CRD is not installed.
    Kind,
}

/// What a request is about.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Requested<'a> {
    pub namespace: Option<&'a str>,
    /// The plural, such as `deployments`.
    pub resource: &'a str,
    /// `None` for a list or a creation.
    pub name: Option<&'a str>,
}

impl<'a> Requested<'a> {
    /// Reads a path such as `/apis/apps/v1/namespaces/shop/deployments/web/status`.
    pub fn from_path(path: &'a str) -> Self {
        let segments: Vec<_> = path.split('/').collect();
        let (["", "api", _, rest @ ..] | ["", "apis", _, _, rest @ ..]) = segments.as_slice()
        else {
            return Self::default();
        };

        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
            _ => (None, rest),
        };
        let resource = rest.first().copied().unwrap_or_default();
        Self { namespace, resource, name: rest.get(1).copied() }
    }

    /// What a 404 with this body says is missing. `None` means that the request has failed, and
    /// that nothing is known.
    pub fn find_missing(self, status: &Status) -> Option<Missing> {
        if is_unserved(status) {
            return Some(Missing::Kind);
        }
        if status.reason != "NotFound" {
            return None;
        }

        let details = status.details.as_ref()?;
        let name = Some(details.name.as_str());
        if name == self.name && names_resource(&details.kind, self.resource) {
            Some(Missing::Object)
        } else if name == self.namespace && details.kind == "namespaces" {
            Some(Missing::Namespace)
        } else {
            None
        }
    }
}

/// Whether a 404 with this body says that the requested kind is not served.
pub fn is_unserved(status: &Status) -> bool {
    let names_object = status.details.as_ref().is_some_and(|details| !details.name.is_empty());
    !names_object && (status.reason == "NotFound" || status.message.trim() == UNSERVED_GROUP)
}

/// The API server calls a kind by its plural, and may add a subresource. Some of its extensions use
/// the singular.
fn names_resource(kind: &str, resource: &str) -> bool {
    let kind = kind.split('/').next().unwrap_or_default().to_lowercase();
    matches!(resource.strip_prefix(&kind), Some("" | "s" | "es"))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    const WEB: &str = "/apis/apps/v1/namespaces/shop/deployments/web";

    #[rstest]
    #[case::own(WEB, "deployments", "web", Some(Missing::Object))]
    #[case::singular(WEB, "Deployment", "web", Some(Missing::Object))]
    #[case::subresource(&format!("{WEB}/scale"), "deployments/scale", "web", Some(Missing::Object))]
    #[case::core("/api/v1/namespaces/shop/pods/a/log", "pods", "a", Some(Missing::Object))]
    #[case::a_namespace("/api/v1/namespaces/shop", "namespaces", "shop", Some(Missing::Object))]
    #[case::its_namespace(WEB, "namespaces", "shop", Some(Missing::Namespace))]
    #[case::no_crd(WEB, "", "", Some(Missing::Kind))]
    #[case::another_name(WEB, "deployments", "api", None)]
    #[case::another_kind(WEB, "configmaps", "web", None)]
    #[case::no_kind(WEB, "", "web", None)]
    #[case::another_namespace(WEB, "namespaces", "policies", None)]
    #[case::a_creation("/api/v1/namespaces/shop/pods", "pods", "web", None)]
    fn a_not_found_must_name_what_was_requested(
        #[case] path: &str,
        #[case] kind: &str,
        #[case] name: &str,
        #[case] expected: Option<Missing>,
    ) {
        let status = json!({ "reason": "NotFound", "details": { "kind": kind, "name": name } });
        let status = serde_json::from_value(status).unwrap();
        assert_eq!(Requested::from_path(path).find_missing(&status), expected);
    }

    #[rstest]
    #[case::of_the_api_server("404 page not found\n", Some(Missing::Kind))]
    #[case::of_a_proxy("<html>Not Found</html>", None)]
    #[case::empty("", None)]
    fn a_page_never_says_that_an_object_is_gone(
        #[case] page: &str,
        #[case] expected: Option<Missing>,
    ) {
        assert_eq!(Requested::from_path(WEB).find_missing(&Status::failure(page, "")), expected);
    }
}
