//! The object whose owners are shown.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_ownership::Ownership;
use serde_json::{Value, json};

use crate::{
    Error,
    print::object::{self, name_of},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ObjectSource {
    ApiServer,
    /// A file, which may simply have been saved without `managedFields`.
    File,
}

/// An object with its decoded ownership. A Secret's values are redacted.
pub(super) struct OwnedObject {
    pub(super) value: Value,
    pub(super) ownership: Ownership,
    pub(super) source: ObjectSource,
    prefix: AnnotationPrefix,
}

impl OwnedObject {
    pub(super) fn new(
        value: Value,
        source: ObjectSource,
        prefix: AnnotationPrefix,
    ) -> Result<Self, Error> {
        let entries = value.pointer("/metadata/managedFields").cloned().unwrap_or_default();
        let ownership = Ownership::from_value(&entries).map_err(|error| {
            Error::other(format!("{}: {error}", name_of(&value)))
                .with_hint("its metadata.managedFields must be a list")
        })?;
        let mut value = object::without_failure_log(object::without_managed_fields(value));
        hide_secrets(&mut value);
        Ok(Self { value, ownership, source, prefix })
    }

    pub(super) fn text_at(&self, pointer: &str) -> &str {
        self.value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    pub(super) fn name(&self) -> String {
        name_of(&self.value)
    }

    pub(super) fn annotation(&self, name: AnnotationKey) -> Option<&str> {
        let annotations = self.value.pointer("/metadata/annotations")?;
        annotations.get(self.prefix.key(name))?.as_str()
    }

    /// Identifies the object in a report.
    pub(super) fn reference_json(&self) -> Value {
        json!({
            "apiVersion": self.text_at("/apiVersion"),
            "kind": self.text_at("/kind"),
            "namespace": self.text_at("/metadata/namespace"),
            "name": self.text_at("/metadata/name"),
            "resourceVersion": self.text_at("/metadata/resourceVersion"),
        })
    }

    /// Lists the entries of `managedFields` that cannot be decoded, for a report.
    pub(super) fn undecodable_json(&self) -> Value {
        let entries = self.ownership.undecodable().iter().map(|entry| {
            json!({
                "manager": entry.manager,
                "operation": entry.operation,
                "subresource": entry.subresource,
                "problem": entry.problem.to_string(),
            })
        });
        entries.collect()
    }

    /// Returns warnings about missing or undecodable `managedFields`.
    pub(super) fn warnings(&self) -> Vec<String> {
        let name = self.name();
        let mut warnings = Vec::new();
        if !self.ownership.has_entries() {
            warnings.push(match self.source {
                ObjectSource::ApiServer => format!(
                    "{name} has no managedFields: they were cleared, and nobody's writes are \
                     tracked until the next server-side apply"
                ),
                ObjectSource::File => format!(
                    "{name} has no managedFields; save it with `kubectl get -o yaml \
                     --show-managed-fields`"
                ),
            });
        }

        for entry in self.ownership.undecodable() {
            warnings.push(format!("{name}: an entry cannot be decoded: {entry}"));
        }
        warnings
    }
}

/// Redacts a Secret's values. Their keys and owners stay visible.
fn hide_secrets(value: &mut Value) {
    const HIDDEN: &str = "(hidden)";
    if value.get("kind").and_then(Value::as_str) != Some("Secret") {
        return;
    }

    for field in ["data", "stringData"] {
        let values = value.get_mut(field).and_then(Value::as_object_mut);
        for (_, secret) in values.into_iter().flatten() {
            *secret = HIDDEN.into();
        }
    }

    // `kubectl apply` keeps a copy of the whole Secret in an annotation, values included.
    let annotations = value.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut);
    for (key, copy) in annotations.into_iter().flatten() {
        if key == "kubectl.kubernetes.io/last-applied-configuration" {
            *copy = HIDDEN.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_a_secret_are_hidden() {
        let mut secret = json!({
            "kind": "Secret", "data": { "password": "aHVudGVyMg==" },
            "stringData": { "token": "hunter3" },
            "metadata": { "annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": "hunter4", "a": "b",
            } },
        });
        hide_secrets(&mut secret);
        let text = secret.to_string();
        assert!(!text.contains("hunter") && !text.contains("aHV") && text.contains("\"b\""));
    }
}
