//! One owner's entry in `managedFields`.

use std::{collections::BTreeSet, fmt};

use k8s_openapi::jiff::Timestamp;

use crate::{FieldPath, Identity, Operation, Ownership, decode::DecodedEntry};

/// What an entry says besides its fields. `Ownership` keeps the fields of all entries in one tree.
#[derive(Debug)]
pub(crate) struct OwnerRecord {
    pub(crate) identity: Identity,
    api_version: String,
    time: Option<Timestamp>,
}

impl OwnerRecord {
    pub(crate) fn new(entry: &DecodedEntry) -> Self {
        Self {
            identity: entry.identity.clone(),
            api_version: entry.api_version.clone(),
            time: entry.time,
        }
    }

    /// Takes a second entry of the same identity into account.
    pub(crate) fn merge(&mut self, entry: &DecodedEntry) {
        // The entry with the later time wins. The API version breaks a tie, so that the result does
        // not depend on the order of the list.
        if (entry.time, &entry.api_version) > (self.time, &self.api_version) {
            self.time = entry.time;
            self.api_version.clone_from(&entry.api_version);
        }
    }
}

/// One owner and its fields.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    ownership: &'a Ownership,
    /// The index of the owner's record in `ownership`.
    index: usize,
}

impl<'a> Entry<'a> {
    pub(crate) fn new(ownership: &'a Ownership, index: usize) -> Self {
        Self { ownership, index }
    }

    fn record(self) -> &'a OwnerRecord {
        &self.ownership.records[self.index]
    }

    /// The owner's identity.
    pub fn identity(self) -> &'a Identity {
        &self.record().identity
    }

    /// The field manager's name.
    pub fn manager(self) -> &'a str {
        self.identity().manager()
    }

    /// Whether the manager applied or updated.
    pub fn operation(self) -> Operation {
        self.identity().operation()
    }

    /// The subresource that it wrote to. Empty for the main resource.
    pub fn subresource(self) -> &'a str {
        self.identity().subresource()
    }

    /// The API version that the field paths refer to.
    pub fn api_version(self) -> &'a str {
        &self.record().api_version
    }

    /// When the manager last added, changed or removed a field, if known. The time does not change
    /// when others take fields away, or when the manager applies identical values.
    pub fn time(self) -> Option<Timestamp> {
        self.record().time
    }

    /// The owned fields, sorted.
    pub fn paths(self) -> Vec<FieldPath> {
        self.ownership.tree.paths_of(self.index)
    }

    /// The number of owned fields.
    pub fn len(self) -> usize {
        self.ownership.tree.count_of(self.index)
    }

    /// Whether it owns no fields, as after applying an empty body.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Whether exactly this field is in the entry's field set.
    pub fn has(self, path: &FieldPath) -> bool {
        let tree = &self.ownership.tree;
        let Some(node) = tree.find(path.elements()) else { return false };
        // An entry also marks the nodes above its fields, but those are not members of its set.
        tree.mark_of(node, self.index).is_some_and(|mark| mark.is_member)
    }

    /// Compares the owned fields with the expected ones, for example after a write.
    pub fn compare<'p>(self, wanted: impl IntoIterator<Item = &'p FieldPath>) -> Difference {
        let wanted: BTreeSet<&FieldPath> = wanted.into_iter().collect();
        let owned = self.paths();

        let missing = wanted.iter().filter(|path| owned.binary_search(path).is_err());
        let extra = owned.iter().filter(|path| !wanted.contains(path));
        Difference {
            missing: missing.map(|path| (*path).clone()).collect(),
            extra: extra.cloned().collect(),
        }
    }
}

impl fmt::Debug for Entry<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry({})", self.identity())
    }
}

/// Compares identities only. Equal entries of different objects may own different fields.
impl PartialEq for Entry<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

/// How an entry's fields differ from the expected ones. Both lists are sorted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Difference {
    /// The fields that were expected, but are not owned.
    pub missing: Vec<FieldPath>,
    /// The fields that are owned, but were not expected.
    pub extra: Vec<FieldPath>,
}

impl Difference {
    /// Whether the fields are exactly as expected.
    pub fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.extra.is_empty()
    }
}
