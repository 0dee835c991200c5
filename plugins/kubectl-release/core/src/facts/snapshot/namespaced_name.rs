//! The key by which the plugin tells apart the objects of one kind.

use std::fmt;

use belay_api::names::is_dns1123_subdomain;
use kube::ResourceExt;
use serde::Deserialize;

/// Identifies an object among those of its kind, or a Helm release. It displays as
/// `NAMESPACE/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct NamespacedName {
    pub namespace: String,
    pub name: String,
}

impl NamespacedName {
    pub fn from_object(object: &impl ResourceExt) -> Self {
        Self { namespace: object.namespace().unwrap_or_default(), name: object.name_any() }
    }

    /// The Helm release to which a record belongs. Helm labels each record with the release's name.
    pub fn from_helm_record(record: &impl ResourceExt) -> Option<Self> {
        Some(Self { namespace: record.namespace()?, name: record.labels().get("name")?.clone() })
    }
}

#[derive(Debug, thiserror::Error)]
#[error("expected NAMESPACE/NAME")]
pub struct InvalidName;

impl TryFrom<String> for NamespacedName {
    type Error = InvalidName;

    /// Accepts only valid names, because both become part of a path on the API server.
    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (namespace, name) = text.split_once('/').ok_or(InvalidName)?;
        if !is_dns1123_subdomain(namespace) || !is_dns1123_subdomain(name) {
            return Err(InvalidName);
        }
        Ok(Self { namespace: namespace.to_owned(), name: name.to_owned() })
    }
}

impl fmt::Display for NamespacedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("shop/cart.v2", true)]
    #[case("cart", false)]
    #[case("shop/", false)]
    #[case("shop/../secrets", false)]
    #[case("shop/--all", false)]
    fn a_target_is_a_namespace_and_a_name(#[case] text: &str, #[case] is_valid: bool) {
        assert_eq!(NamespacedName::try_from(text.to_owned()).is_ok(), is_valid);
    }
}
