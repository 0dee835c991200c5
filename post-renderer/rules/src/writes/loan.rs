//! Lends the operator's images to Helm for one upgrade, and returns them, by editing
//! `managedFields`.
//!
//! A rollback to a revision with an older image conflicts with the operator, and so stops halfway.
//! It does not conflict on a lent image, while an upgrade that forgets `belay` still does.
//! [`belay_workload::loan`] describes what a loan looks like.

use belay_ownership::Ownership;
pub use belay_workload::loan::{BORROWER, Claim, Loan, is_borrower, owners_after_return};
use belay_workload::{ContainerName, WorkloadKind, is_helm};
use serde_json::{Value, json};

use super::handover::{HandedPart, remove};
use crate::object::pod;

/// An image that Helm is to borrow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LentImage {
    pub container: ContainerName,
    pub image: String,
}

/// The workload has changed since the decision to lend its image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("its image has changed in the meantime")]
pub struct ImageChanged;

/// The `managedFields` of a live workload, while loans are made and returned.
#[derive(Debug)]
pub struct Ledger<'a> {
    live: &'a Value,
    kind: WorkloadKind,
    /// The keys that lead to the annotation `release` in `fieldsV1`.
    release: Vec<String>,
    entries: Vec<Value>,
}

impl<'a> Ledger<'a> {
    /// Reads the entries, and returns every lent image to the operator. If an image has changed
    /// since it was lent, only what is left of the loan is removed.
    pub fn with_images_returned(live: &'a Value, kind: WorkloadKind, release_key: &str) -> Self {
        let managed_fields = &live["metadata"]["managedFields"];
        let mut ledger = Self {
            live,
            kind,
            release: HandedPart::Setting(release_key.to_owned()).keys(kind),
            entries: managed_fields.as_array().cloned().unwrap_or_default(),
        };

        let ownership = Ownership::from_value(managed_fields).unwrap_or_default();
        for pod::Image { path, list, container, image } in pod::images(live) {
            if let Some(claim) = Claim::find(&ownership, &path) {
                let is_init = list == "initContainers";
                let container = ContainerName { is_init, name: container.to_owned() };
                ledger.end_loan(container, &claim, image);
            }
        }
        ledger
    }

    fn end_loan(&mut self, container: ContainerName, claim: &Claim<'_>, live_image: &str) {
        let image = HandedPart::Image(container).keys(self.kind);
        let is_unchanged = claim.image == live_image;
        for entry in &mut self.entries {
            if is_entry_of(entry, claim.lender.manager(), "Apply") {
                if is_unchanged {
                    set(&mut entry["fieldsV1"], &image, json!({}));
                } else {
                    remove(&mut entry["fieldsV1"], &image);
                }
            }
            if is_unchanged && is_entry_of(entry, BORROWER, "Update") {
                remove(&mut entry["fieldsV1"], &image);
            }
            // A rollback that has failed leaves the annotation in Helm's other entry.
            if entry["manager"] == BORROWER {
                remove(&mut entry["fieldsV1"], &self.release);
            }
        }
    }

    /// Moves the operator's ownership of an image to Helm.
    pub fn lend(&mut self, LentImage { container, image }: &LentImage) -> Result<(), ImageChanged> {
        let path = self.kind.image_path(container);
        if path.value_in(self.live).and_then(Value::as_str) != Some(image) {
            return Err(ImageChanged);
        }

        let keys = HandedPart::Image(container.clone()).keys(self.kind);
        let operator = self.entries.iter_mut().find(|entry| {
            entry["operation"] == "Apply"
                && !entry["manager"].as_str().is_some_and(is_helm)
                && has(&entry["fieldsV1"], &self.release)
                && has(&entry["fieldsV1"], &keys)
        });
        let claim = format!("v:{}", json!(image));
        set(&mut operator.ok_or(ImageChanged)?["fieldsV1"], &keys, json!({ claim: {} }));

        let is_borrowers = |entry: &Value| is_entry_of(entry, BORROWER, "Update");
        if !self.entries.iter().any(is_borrowers) {
            // The entry has no time, which the operator would take for that of a write by Helm.
            self.entries.push(json!({
                "manager": BORROWER,
                "operation": "Update",
                "apiVersion": self.kind.api_version(),
                "fieldsType": "FieldsV1",
                "fieldsV1": {},
            }));
        }
        for entry in self.entries.iter_mut().filter(|entry| is_borrowers(entry)) {
            set(&mut entry["fieldsV1"], &keys, json!({}));
            set(&mut entry["fieldsV1"], &self.release, json!({}));
        }
        Ok(())
    }

    /// Returns the new entries, or `None` if they are the same as the live ones.
    pub fn into_changed_entries(mut self) -> Option<Vec<Value>> {
        let live = self.live["metadata"]["managedFields"].as_array()?;
        if *live == self.entries {
            return None;
        }

        self.entries.retain(|entry| entry["manager"] != BORROWER || entry["fieldsV1"] != json!({}));
        Some(self.entries)
    }

    /// Returns the operations of a JSON patch that stores the entries. There are none if nothing
    /// needs to change. The patch fails if the workload has changed in the meantime.
    pub fn into_patch(self) -> Vec<Value> {
        let version = &self.live["metadata"]["resourceVersion"];
        let Some(entries) = self.into_changed_entries() else { return Vec::new() };
        vec![
            json!({ "op": "test", "path": "/metadata/resourceVersion", "value": version }),
            json!({ "op": "replace", "path": "/metadata/managedFields", "value": entries }),
        ]
    }
}

fn is_entry_of(entry: &Value, manager: &str, operation: &str) -> bool {
    entry["manager"] == manager
        && entry["operation"] == operation
        && entry["subresource"].as_str().is_none_or(str::is_empty)
}

fn has(fields: &Value, keys: &[String]) -> bool {
    keys.iter().try_fold(fields, |parent, key| parent.get(key)).is_some()
}

/// Sets a key in `fieldsV1`, and creates its parents.
fn set(fields: &mut Value, keys: &[String], value: Value) {
    let Some((key, rest)) = keys.split_first() else {
        *fields = value;
        return;
    };
    if let Some(map) = fields.as_object_mut() {
        set(map.entry(key).or_insert_with(|| json!({})), rest, value);
    }
}

#[cfg(test)]
mod tests {
    use belay_ownership::FieldPath;
    use rstest::rstest;

    use super::*;

    const RELEASE: &str = "a.dev/release";
    const KIND: WorkloadKind = WorkloadKind::StatefulSet;

    /// The operator `roller` has updated the init container `copy` to `till:2`.
    fn updated() -> Value {
        let container = json!({ ".": {}, "f:name": {}, "f:image": {} });
        let pod = json!({ "f:initContainers": { r#"k:{"name":"copy"}"#: container } });
        let fields = json!({
            "f:metadata": { "f:annotations": { format!("f:{RELEASE}"): {} } },
            "f:spec": { "f:template": { "f:spec": pod } },
        });
        let entry = json!({
            "manager": "roller", "operation": "Apply", "apiVersion": "apps/v1",
            "fieldsType": "FieldsV1", "fieldsV1": fields,
        });
        let pod = json!({ "initContainers": [{ "name": "copy", "image": "till:2" }] });
        json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": { "managedFields": [entry] },
            "spec": { "template": { "spec": pod } },
        })
    }

    /// Returns the workload in which exactly this image is lent, or `None` if it already is.
    fn edit(live: &Value, image: Option<&str>) -> Result<Option<Value>, ImageChanged> {
        let mut ledger = Ledger::with_images_returned(live, KIND, RELEASE);
        if let Some(image) = image {
            let container = "init:copy".parse().unwrap();
            ledger.lend(&LentImage { container, image: image.to_owned() })?;
        }

        Ok(ledger.into_changed_entries().map(|entries| {
            let mut edited = live.clone();
            edited["metadata"]["managedFields"] = entries.into();
            edited
        }))
    }

    #[test]
    fn only_helm_owns_a_lent_image_and_a_return_restores_the_entries() {
        let lent = edit(&updated(), Some("till:2")).unwrap().unwrap();

        let ownership = Ownership::from_value(&lent["metadata"]["managedFields"]).unwrap();
        let path = FieldPath::image("initContainers", "copy");
        let owners = ownership.at(&path).owners;
        assert!(matches!(&owners[..], [only] if is_borrower(only.entry.identity())));
        assert!(!Loan::find(&ownership, &path, "till:2").unwrap().has_ended(RELEASE));
        assert!(Loan::find(&ownership, &path, "till:1").is_none());
        assert_eq!(edit(&lent, None), Ok(Some(updated())));
    }

    #[test]
    fn the_next_upgrade_removes_the_claim_on_an_image_that_has_changed() {
        let mut changed = edit(&updated(), Some("till:2")).unwrap().unwrap();
        changed["spec"]["template"]["spec"]["initContainers"][0]["image"] = "till:3".into();

        let upgraded = edit(&changed, None).unwrap().unwrap();

        let ownership = Ownership::from_value(&upgraded["metadata"]["managedFields"]).unwrap();
        let image = ownership.at(&FieldPath::image("initContainers", "copy"));
        assert!(image.below.is_empty());
        assert!(image.owners.iter().all(|owner| owner.entry.manager() == BORROWER));
    }

    #[test]
    fn nothing_is_written_if_nothing_changes() {
        let lent = edit(&updated(), Some("till:2")).unwrap().unwrap();

        assert_eq!(edit(&updated(), None), Ok(None));
        assert_eq!(edit(&lent, Some("till:2")), Ok(None));
    }

    #[rstest]
    #[case::another_image("/spec/template/spec/initContainers/0/image", "till:3")]
    #[case::another_owner("/metadata/managedFields/0/operation", "Update")]
    fn an_image_that_has_changed_is_not_lent(#[case] pointer: &str, #[case] value: &str) {
        let mut live = updated();
        *live.pointer_mut(pointer).unwrap() = value.into();

        assert_eq!(edit(&live, Some("till:2")), Err(ImageChanged));
    }
}
