//! Compares a rendered object with the live one.

use belay_ownership::{
    Element, Entry, FieldPath, Identity, Operation, Ownership, Problem, ReadError, Schema,
};
use belay_workload::loan::owners_after_return;
use serde_json::Value;

use crate::{
    object::{is_image_field, move_string_data, set_with_parents},
    settings::Settings,
};

/// The fields that Helm adds to each object after the post-renderer has run.
const ADDED_BY_HELM: [&[&str]; 4] = [
    &["metadata", "namespace"],
    &["metadata", "labels", "app.kubernetes.io/managed-by"],
    &["metadata", "annotations", "meta.helm.sh/release-name"],
    &["metadata", "annotations", "meta.helm.sh/release-namespace"],
];

/// A rendered object, the live object, and the live object's field ownership.
#[derive(Debug)]
pub struct Comparison {
    /// The rendered object as Helm would apply it, for use in a dry run.
    pub rendered: Value,
    pub live: Value,
    pub(crate) ownership: Ownership,
    /// A Secret's `stringData`. `rendered` has it as `data`, because only `data` appears in
    /// managedFields.
    string_data: Value,
    /// Whether undoing `belay`'s edits made `rendered` differ from Helm's stored manifest.
    pub(crate) has_undone_edits: bool,
}

/// Why the managedFields of an object cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OwnershipError {
    #[error(transparent)]
    Unreadable(#[from] ReadError),
    #[error("its managedFields: the entry of {manager:?}: {problem}")]
    UndecodableEntry { manager: String, problem: Problem },
}

impl OwnershipError {
    /// Fails if any entry could not be decoded, because that entry might own any field.
    pub fn check(ownership: &Ownership) -> Result<(), Self> {
        let Some(entry) = ownership.undecodable().first() else { return Ok(()) };
        Err(Self::UndecodableEntry {
            manager: entry.manager.clone(),
            problem: entry.problem.clone(),
        })
    }
}

impl Comparison {
    /// Fails if the live object's managedFields cannot be decoded.
    pub fn new(chart: &Value, live: Value) -> Result<Self, OwnershipError> {
        let ownership = decode_ownership(&live)?;
        let mut rendered = chart.clone();
        let string_data = move_string_data(&mut rendered);

        for path in ADDED_BY_HELM {
            if let Some(value) = FieldPath::of_fields(path.iter().copied()).value_in(&live) {
                set_with_parents(&mut rendered, path, value.clone());
            }
        }
        Ok(Self { rendered, live, ownership, string_data, has_undone_edits: false })
    }

    /// Returns the field manager for a dry run: the one that Helm applied the object with. The
    /// parent program's name is used only if it has applied the object, since it may be just a
    /// wrapper.
    pub fn helm_manager(&self, settings: &Settings) -> &str {
        let helm_managers = self
            .ownership
            .entries()
            .filter(|entry| entry.operation() == Operation::Apply)
            .filter(|entry| settings.is_helm(entry.identity()))
            .map(Entry::manager);

        // Among several, the manager of this run is preferred, since `true` sorts after `false`.
        helm_managers.max_by_key(|manager| *manager == settings.helm_manager).unwrap_or("helm")
    }

    /// The owners of a field. An image that is lent to Helm counts as the operator's.
    pub(crate) fn owners(&self, path: &FieldPath) -> Vec<Identity> {
        let entries = match path.value_in(&self.live).and_then(Value::as_str) {
            Some(image) if is_image_field(path) => {
                owners_after_return(&self.ownership, path, image)
            }
            _ => self.ownership.entries().filter(|entry| entry.has(path)).collect(),
        };
        entries.iter().map(|entry| entry.identity().clone()).collect()
    }

    /// Whether a manager other than Helm owns a field.
    pub(crate) fn has_other_owner(&self, path: &FieldPath, settings: &Settings) -> bool {
        self.owners(path).iter().any(|owner| !settings.is_helm(owner))
    }

    /// Whether a field is atomic, rather than a map whose entries have their own owners.
    pub(crate) fn is_atomic(&self, path: &FieldPath) -> bool {
        // The claim on a lent image lies below that image.
        if is_image_field(path) && path.value_in(&self.live).is_some_and(Value::is_string) {
            return true;
        }

        let mut owned_paths = self.ownership.entries().flat_map(Entry::paths);
        !owned_paths.any(|other| other != *path && other.elements().starts_with(path.elements()))
    }

    /// Returns the `stringData` key that a `data` field came from.
    pub(crate) fn string_data_key<'p>(&self, path: &'p FieldPath) -> Option<&'p str> {
        let [Element::Field(map), Element::Field(key)] = path.elements() else { return None };
        if &**map == "data" && self.string_data.get(&**key).is_some() { Some(key) } else { None }
    }
}

/// Decodes an object's managedFields. Fails if any entry cannot be decoded.
pub(crate) fn decode_ownership(object: &Value) -> Result<Ownership, OwnershipError> {
    let ownership = Ownership::from_value(&object["metadata"]["managedFields"])?;
    OwnershipError::check(&ownership)?;
    // The object may be of any kind, so only the structure of its `metadata` is known.
    Ok(ownership.with_schema(Schema::Metadata))
}

/// Returns the paths of an entry that have no other path of that entry below them.
pub(crate) fn leaves(entry: Entry<'_>) -> Vec<FieldPath> {
    // A path directly precedes those below it, and `dedup_by` keeps the first of two neighbours.
    let mut paths = entry.paths();
    paths.reverse();
    paths.dedup_by(|parent, child| child.elements().starts_with(parent.elements()));
    paths.reverse();
    paths
}
