//! The key by which the plugin tells apart the objects of one kind.

use std::fmt;

use kube::ResourceExt;

/// Identifies an object among those of its kind, or a Helm release. It displays as
/// `NAMESPACE/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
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

impl fmt::Display for NamespacedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}
