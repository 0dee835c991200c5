//! Field ownership of Kubernetes objects. This crate decodes `metadata.managedFields`, looks up
//! paths, and predicts the conflicts of an apply. It does no I/O and reads no clock.
//!
//! ```
//! use belay_ownership::{Ownership, State};
//! use serde_json::json;
//!
//! let managed_fields = json!([{
//!     "manager": "helm", "operation": "Update", "apiVersion": "apps/v1",
//!     "fieldsType": "FieldsV1",
//!     "fieldsV1": { "f:spec": { "f:template": { "f:spec": { "f:containers": {
//!         "k:{\"name\":\"app\"}": { ".": {}, "f:image": {}, "f:name": {} },
//!     } } } } },
//! }]);
//! let ownership = Ownership::from_value(&managed_fields)?;
//! let query = "spec.template.spec.containers[name=app].image".parse()?;
//! let lookup = ownership.lookup(&query, None);
//! assert_eq!(lookup.answers[0].state, State::Owned);
//! assert_eq!(lookup.answers[0].owners[0].entry.manager(), "helm");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The format is that of structured-merge-diff (`fieldpath/serialize.go`, KEP-555). Its less
//! obvious rules are documented where they are implemented. No input causes a panic, and the `MAX_`
//! constants limit every size.
//!
//! This crate is internal to Belay's programs. Its items may change in any version.

pub mod claim;
pub mod conflict;
mod decode;
mod element;
mod entry;
#[doc(hidden)]
pub mod fuzzing;
mod hint;
mod identity;
mod limits;
mod literal;
mod lookup;
mod path;
mod problem;
mod resolve;
mod schema;
mod tree;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::{decode::DecodedEntries, entry::OwnerRecord, tree::Tree};
pub use crate::{
    element::{Element, Key},
    entry::{Difference, Entry},
    hint::Hint,
    identity::{
        BEFORE_FIRST_APPLY, ExpectedOwner, Identity, NoManager, NotAnOperation, Note, Operation,
        UNKNOWN_MANAGER,
    },
    limits::{MAX_DEPTH, MAX_ELEMENTS, MAX_ENTRIES, MAX_JSON_BYTES, MAX_KEY_BYTES},
    literal::{Float, Literal},
    lookup::{Answer, Expectation, Owner, State, Via},
    path::{FieldPath, MAX_PATH_BYTES, MAX_SEGMENTS, PathError, PathProblem, Query, Segment},
    problem::{Problem, ReadError, Undecodable},
    resolve::{Lookup, MAX_ANSWERS},
    schema::{Schema, Structure},
};

/// The decoded `managedFields` of one object, ready for lookups.
///
/// No result depends on the order of the entries, which the API server sorts in its own way.
#[derive(Debug)]
pub struct Ownership {
    /// One record for each owner, sorted by identity. The tree refers to owners by their index
    /// here.
    records: Vec<OwnerRecord>,
    tree: Tree,
    undecodable: Vec<Undecodable>,
    has_entries: bool,
    schema: Schema,
}

impl Default for Ownership {
    /// The ownership of an object without entries.
    fn default() -> Self {
        Self::from_entries(DecodedEntries::default())
    }
}

/// Deserializes `metadata.managedFields` directly, without an intermediate [`Value`].
///
/// # Errors
///
/// Fails if the value is not a list. Other problems are in [`Ownership::undecodable`].
impl<'de> Deserialize<'de> for Ownership {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        DecodedEntries::from_deserializer(deserializer).map(Self::from_entries)
    }
}

impl Ownership {
    /// Decodes an object's entries. Invalid ones are listed in [`Self::undecodable`].
    pub fn decode(entries: &[ManagedFieldsEntry]) -> Self {
        Self::from_entries(DecodedEntries::from_typed(entries))
    }

    /// Decodes the value of `metadata.managedFields`. Null means no entries.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::NotAList`] for any other value than a list or null.
    pub fn from_value(managed_fields: &Value) -> Result<Self, ReadError> {
        DecodedEntries::from_value(managed_fields).map(Self::from_entries)
    }

    /// Decodes the JSON text of `metadata.managedFields`. Unlike parsing into a [`Value`], this
    /// succeeds even if one entry is nested too deeply.
    ///
    /// # Errors
    ///
    /// Fails if the text is too large, is not JSON, or is not a list.
    pub fn from_json(managed_fields: &[u8]) -> Result<Self, ReadError> {
        DecodedEntries::from_json(managed_fields).map(Self::from_entries)
    }

    /// Selects a schema. The default is [`Schema::Deployment`].
    #[must_use]
    pub fn with_schema(self, schema: Schema) -> Self {
        Self { schema, ..self }
    }

    fn from_entries(entries: DecodedEntries) -> Self {
        let DecodedEntries { mut decoded, mut undecodable, total } = entries;
        // Sort by identity, so that answers do not depend on order or time.
        decoded.sort_by(|left, right| left.identity.cmp(&right.identity));

        let mut records: Vec<OwnerRecord> = Vec::new();
        let mut tree = Tree::new();
        let mut element_count = 0;
        for entry in decoded {
            if element_count + entry.nodes.len() > MAX_ELEMENTS {
                undecodable.push(Undecodable {
                    manager: entry.identity.manager().to_owned(),
                    operation: entry.identity.operation().to_string(),
                    subresource: entry.identity.subresource().to_owned(),
                    problem: Problem::TooManyElements,
                });
                continue;
            }
            element_count += entry.nodes.len();

            match records.last_mut() {
                // The API server never writes two entries for one identity. If there are two, the
                // identity owns the fields of both.
                Some(last) if last.identity == entry.identity => last.merge(&entry),
                _ => records.push(OwnerRecord::new(&entry)),
            }
            tree.add(records.len() - 1, entry);
        }

        undecodable.sort();
        Self { records, tree, undecodable, has_entries: total > 0, schema: Schema::default() }
    }

    /// The owners, one per identity, sorted by manager, operation and subresource.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = Entry<'_>> {
        (0..self.records.len()).map(|index| Entry::new(self, index))
    }

    /// The entry of one identity.
    pub fn entry(&self, identity: &Identity) -> Option<Entry<'_>> {
        let index = self.records.binary_search_by(|record| record.identity.cmp(identity)).ok()?;
        Some(Entry::new(self, index))
    }

    /// The entries that could not be decoded. If there are any, a field that appears unowned may
    /// have an owner.
    pub fn undecodable(&self) -> &[Undecodable] {
        &self.undecodable
    }

    /// Whether the object has any entries. If not, ownership is untracked, or `kubectl get` was run
    /// without `--show-managed-fields`.
    pub fn has_entries(&self) -> bool {
        self.has_entries
    }
}
