//! Finds the manifest that `kubectl apply` has applied last.
//!
//! An annotation of the live workload may be from any writer: `rollout undo` brings old ones back.
//! Only that manifest shows what a file or a pipe has brought, and what the next apply removes if
//! its file lacks it.

use std::collections::BTreeMap;

use belay_api::{NamedValue as _, annotations::AnnotationKey};
use belay_ownership::{Entry, FieldPath, Operation, Ownership};
use serde_json::Value;

use crate::{managers::is_kubectl_apply, stored::piped::Piped};

/// The annotation in which a client-side apply keeps a copy of its manifest.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The last `kubectl apply` of a workload.
#[derive(Debug)]
pub struct LastApply<'a> {
    /// The workload's live annotations.
    annotations: &'a BTreeMap<String, String>,
    /// The prefix of Belay's annotations, without a slash.
    prefix: &'a str,
    /// Its entry in `managedFields`. That of a server-side apply lists the manifest's fields,
    /// except those that others have changed since.
    entry: Option<Entry<'a>>,
    /// The manifest of a client-side apply, which owns only the fields that it has changed.
    copy: Option<Value>,
}

impl<'a> LastApply<'a> {
    /// Returns `None` if nothing shows that kubectl has applied the workload. `prefix` has no
    /// slash.
    pub fn find(
        annotations: &'a BTreeMap<String, String>,
        ownership: &'a Ownership,
        prefix: &'a str,
    ) -> Option<Self> {
        // With `--field-manager`, only what an apply has written shows that it is kubectl's.
        let last = |operation: Operation, sign: &str| {
            let sign = annotation_path(sign);
            let applies = ownership.entries().filter(|entry| {
                let is_kubectl = is_kubectl_apply(entry.manager(), operation == Operation::Apply);
                entry.operation() == operation && (is_kubectl || entry.has(&sign))
            });
            applies.max_by_key(|entry| entry.time())
        };
        let client_side = last(Operation::Update, LAST_APPLIED);
        let server_side = last(Operation::Apply, &format!("{prefix}/{}", AnnotationKey::Piped));

        // Times are whole seconds. Within one second the copy wins, because kubectl's server-side
        // apply brings an existing copy up to date.
        let is_server_side = server_side.and_then(Entry::time) > client_side.and_then(Entry::time);
        if !is_server_side
            && let Some(text) = annotations.get(LAST_APPLIED)
            && let Ok(copy) = serde_json::from_str(text)
        {
            return Some(Self { annotations, prefix, entry: client_side, copy: Some(copy) });
        }
        Some(Self { annotations, prefix, entry: Some(server_side?), copy: None })
    }

    /// Whether the manifest had a field.
    pub fn has(&self, path: &FieldPath) -> bool {
        match &self.copy {
            Some(copy) => path.value_in(copy).is_some_and(|value| !value.is_null()),
            None => self.owns(path),
        }
    }

    /// Whether an apply has written the live value of a field.
    pub fn owns(&self, path: &FieldPath) -> bool {
        self.entry.is_some_and(|entry| entry.has(path))
    }

    /// One of Belay's annotations in the manifest.
    pub fn annotation(&self, key: AnnotationKey) -> Option<&str> {
        let key = format!("{}/{}", self.prefix, key.as_str());
        match &self.copy {
            Some(copy) => copy["metadata"]["annotations"][&key].as_str(),
            None if self.owns(&annotation_path(&key)) => {
                self.annotations.get(&key).map(String::as_str)
            }
            None => None,
        }
    }

    /// The manifest's annotation `piped`, unless the manifest is an export of the workload. Only an
    /// export has the annotation `release`, and a person may have edited it after the pipe.
    pub fn piped(&self) -> Option<&str> {
        let is_export = self.annotation(AnnotationKey::Release).is_some();
        if is_export { None } else { self.annotation(AnnotationKey::Piped) }
    }

    /// The replica count that the file itself had, if that is known. It is null if the file had
    /// none. `live` is the workload's count.
    pub fn replicas_in_file(&self, live: i64) -> Option<Value> {
        if self.annotation(AnnotationKey::Piped).is_some() {
            return Some(Piped::parse(self.piped()?)?.replicas.into());
        }

        // `belay` marks every manifest whose count it replaces, so this one has the file's.
        match &self.copy {
            Some(copy) => Some(copy["spec"]["replicas"].clone()),
            None => self.owns(&FieldPath::of_fields(["spec", "replicas"])).then(|| live.into()),
        }
    }
}

fn annotation_path(key: &str) -> FieldPath {
    FieldPath::of_fields(["metadata", "annotations", key])
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Map, json};

    use super::*;

    /// An entry that owns the annotations with these names.
    fn entry(manager: &str, operation: &str, minute: u8, names: &str) -> Value {
        let annotations: Map<_, _> = names
            .split_whitespace()
            .map(|name| (format!("f:belay.dev/{name}"), json!({})))
            .collect();
        json!({
            "manager": manager, "operation": operation, "apiVersion": "apps/v1",
            "time": format!("2026-03-01T10:{minute:02}:00Z"), "fieldsType": "FieldsV1",
            "fieldsV1": { "f:metadata": { "f:annotations": annotations } },
        })
    }

    fn client_side(minute: u8) -> Value {
        entry("kubectl-client-side-apply", "Update", minute, "repo")
    }

    fn server_side(minute: u8, names: &str) -> Value {
        entry("kubectl", "Apply", minute, names)
    }

    /// The annotation's value is `live` on the workload, and `copy` in kubectl's copy.
    #[rstest]
    #[case::client_side(&[client_side(1)], "piped", Some("copy"))]
    #[case::client_side_without_belay(&[client_side(1)], "", None)]
    #[case::client_side_export(&[client_side(1)], "piped release", None)]
    #[case::server_side(&[server_side(1, "piped")], "", Some("live"))]
    #[case::server_side_under_another_name(&[entry("ci", "Apply", 1, "piped")], "", Some("live"))]
    #[case::server_side_without_belay(&[server_side(1, "repo")], "piped", None)]
    #[case::server_side_export(&[server_side(1, "piped release")], "", None)]
    #[case::a_plain_apply_since(&[server_side(1, "piped"), client_side(2)], "", None)]
    #[case::a_plain_apply_before(&[server_side(1, "repo"), client_side(2)], "piped", Some("copy"))]
    #[case::an_undo_since(&[client_side(1), entry("kubectl", "Update", 2, "piped")], "", None)]
    fn piped_counts_only_in_the_last_applied_manifest(
        #[case] entries: &[Value],
        #[case] in_copy: &str,
        #[case] expected: Option<&str>,
    ) {
        let applied: Map<_, _> = in_copy
            .split_whitespace()
            .map(|name| (format!("belay.dev/{name}"), json!("copy")))
            .collect();
        let copy = json!({ "metadata": { "annotations": applied } }).to_string();
        let annotations =
            json!({ "belay.dev/piped": "live", "belay.dev/release": "r", LAST_APPLIED: copy });
        let annotations = serde_json::from_value(annotations).unwrap();
        let ownership = Ownership::from_value(&entries.into()).unwrap();

        let last = LastApply::find(&annotations, &ownership, "belay.dev").unwrap();

        assert_eq!(last.piped(), expected);
    }
}
