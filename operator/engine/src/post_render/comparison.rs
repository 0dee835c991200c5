//! An object as the chart renders it, beside the live one.

use belay_ownership::{Element, Entry, FieldPath, Identity, Operation, Ownership, Schema};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::{Settings, is_secret};

/// The two objects, and who owns the fields of the live one.
#[derive(Debug)]
pub struct Comparison {
    /// What to send in a dry run: the chart's object as Helm applies it.
    pub body: Value,
    /// The live object.
    pub live: Value,
    pub(super) ownership: Ownership,
    /// The `stringData` of a Secret, which `body` has as `data`: only that has owners.
    string_data: Value,
    /// Whether `body` differs from what Helm has stored.
    pub(super) is_restored: bool,
}

impl Comparison {
    /// Sets the two side by side.
    ///
    /// # Errors
    /// The live object's owners cannot be read.
    pub fn new(chart: &Value, live: Value) -> Result<Self, String> {
        let ownership = ownership(&live)?;
        let (mut body, string_data) = with_string_data_as_data(chart.clone());
        for path in [
            &["metadata", "namespace"][..],
            &["metadata", "labels", "app.kubernetes.io/managed-by"],
            &["metadata", "annotations", "meta.helm.sh/release-name"],
            &["metadata", "annotations", "meta.helm.sh/release-namespace"],
        ] {
            if let Some(value) = FieldPath::of_fields(path.iter().copied()).value_in(&live) {
                set(&mut body, path, value.clone());
            }
        }
        Ok(Self { body, live, ownership, string_data, is_restored: false })
    }

    /// The field manager for a dry run: the one that Helm has applied the object as. The program that
    /// runs the post-renderer counts only if it has done so, since it may be a mere wrapper.
    pub fn helm_manager(&self, settings: &Settings) -> &str {
        let appliers = self.ownership.entries().filter(|one| one.operation() == Operation::Apply);
        let helms = appliers.filter(|one| settings.is_helm(one.identity())).map(Entry::manager);
        helms.max_by_key(|manager| *manager == settings.helm).unwrap_or("helm")
    }

    /// The managers that own a field.
    pub(super) fn owners(&self, path: &FieldPath) -> Vec<Identity> {
        let entries = self.ownership.entries().filter(|entry| entry.has(path));
        entries.map(|entry| entry.identity().clone()).collect()
    }

    /// Whether a field is one value, and not a map whose entries have owners of their own.
    pub(super) fn is_whole(&self, path: &FieldPath) -> bool {
        let mut all = self.ownership.entries().flat_map(Entry::paths);
        !all.any(|other| other != *path && other.elements().starts_with(path.elements()))
    }

    /// The key of `stringData` that a field of `data` comes from.
    pub(super) fn string_key<'p>(&self, path: &'p FieldPath) -> Option<&'p str> {
        let [Element::Field(map), Element::Field(key)] = path.elements() else { return None };
        (&**map == "data" && self.string_data.get(&**key).is_some()).then_some(key)
    }
}

/// An object in the form that has owners, and the `stringData` that a Secret had.
pub(super) fn with_string_data_as_data(mut object: Value) -> (Value, Value) {
    let has_it = object["kind"].as_str().is_some_and(is_secret);
    let secret = object.as_object_mut().filter(|_| has_it);
    let string_data = secret.and_then(|secret| secret.remove("stringData")).unwrap_or_default();
    for (key, text) in string_data.as_object().into_iter().flatten() {
        let bytes = ByteString(text.as_str().unwrap_or_default().into());
        set(&mut object, &["data", key], json!(bytes));
    }
    (object, string_data)
}

pub(super) fn ownership(object: &Value) -> Result<Ownership, String> {
    let ownership = Ownership::from_value(&object["metadata"]["managedFields"])
        .map_err(|error| error.to_string())?;
    if let Some(entry) = ownership.undecodable().first() {
        let (manager, problem) = (&entry.manager, &entry.problem);
        return Err(format!("its managedFields: the entry of {manager:?}: {problem}"));
    }
    Ok(ownership.with_schema(Schema::Metadata))
}

/// The fields of an entry that have none of its fields below them.
pub(super) fn leaves(entry: Entry<'_>) -> Vec<FieldPath> {
    let mut paths = entry.paths();
    paths.reverse();
    paths.dedup_by(|parent, child| child.elements().starts_with(parent.elements()));
    paths.reverse();
    paths
}

/// Sets a value, unless something that is no map stands in the way.
fn set(object: &mut Value, path: &[&str], value: Value) {
    match path {
        [] => *object = value,
        [key, rest @ ..] if object.is_object() || object.is_null() => {
            set(&mut object[*key], rest, value);
        }
        _ => {}
    }
}
