//! Looks up the owners of one field.
//!
//! An entry of `managedFields` does not list every field that it owns. Whoever owns an atomic
//! value, such as `spec.selector`, also owns everything inside it. Whoever owns a container,
//! however, does not own its image. So a lookup follows the path as far as each entry goes, and
//! asks the schema what that last node means.

use std::fmt;

use serde_json::Value;

use crate::{
    Element, Entry, ExpectedOwner, FieldPath, Hint, Identity, Note, Operation, Ownership,
    Structure, schema,
    tree::{NodeId, OwnerId, ROOT},
};

/// The ownership state of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// At least one entry owns the field, or an atomic value that contains it.
    Owned,
    /// Nobody owns the field: the API server defaulted it, or its last owner released it.
    Unowned,
    /// A field that the API server never tracks, such as `metadata.name`.
    Untracked,
    /// The object has no `managedFields`.
    NoManagedFields,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Owned => "owned",
            Self::Unowned => "unowned",
            Self::Untracked => "untracked",
            Self::NoManagedFields => "no-managed-fields",
        })
    }
}

/// How an owner owns a field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Via {
    /// The field itself is in the owner's field set.
    Field,
    /// The owner owns the atomic value at this path, which contains the field.
    Atomic(FieldPath),
}

/// An owner of a field.
#[derive(Debug, Clone, PartialEq)]
pub struct Owner<'a> {
    /// The owner's entry.
    pub entry: Entry<'a>,
    /// Whether it owns the field directly or through an atomic value.
    pub via: Via,
    /// An explanation, if the manager has a special name.
    pub note: Option<Note>,
}

/// The ownership of one path.
#[derive(Debug, Clone)]
pub struct Answer<'a> {
    /// The resolved path.
    pub path: FieldPath,
    /// The field's value, if a live object was given and has the field.
    pub value: Option<&'a Value>,
    /// Whether the field is owned.
    pub state: State,
    /// The owners, sorted by identity.
    pub owners: Vec<Owner<'a>>,
    /// Entries that own an ancestor of the path (such as the container, or an empty map) but not
    /// the field.
    pub parents: Vec<Entry<'a>>,
    /// Entries that own only descendants of the path.
    pub below: Vec<Entry<'a>>,
    /// Hints for the user about the query.
    pub hints: Vec<Hint>,
}

/// Whether a field has the expected owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expectation {
    /// Only the expected owner owns the field.
    Met,
    /// The field has other owners, or none.
    Differs {
        /// Owners that were not expected.
        unexpected: Vec<Identity>,
        /// Whether the expected owner is missing.
        missing: bool,
    },
    /// No unexpected owner was found, but some entries could not be decoded.
    Undecided {
        /// The number of undecodable entries.
        undecodable: usize,
    },
}

impl Answer<'_> {
    /// Checks that the field is owned by `expected` and nobody else.
    pub fn expect(&self, ownership: &Ownership, expected: &ExpectedOwner) -> Expectation {
        let owners = self.owners.iter().map(|owner| owner.entry.identity());
        let (matching, unexpected): (Vec<&Identity>, Vec<_>) =
            owners.partition(|owner| expected.is(owner));
        let undecodable = ownership.undecodable().len();
        let missing = matching.is_empty();

        // An undecodable entry could hide an owner, but cannot excuse an unexpected one.
        if unexpected.is_empty() && undecodable > 0 {
            return Expectation::Undecided { undecodable };
        }
        if unexpected.is_empty() && !missing {
            return Expectation::Met;
        }
        Expectation::Differs { unexpected: unexpected.into_iter().cloned().collect(), missing }
    }
}

impl Ownership {
    /// Looks up exactly this path. [`Self::lookup`] also resolves indices, partial keys and
    /// wildcards.
    pub fn at(&self, path: &FieldPath) -> Answer<'_> {
        let live_value = None;
        let hints = Vec::new();
        self.answer(path.clone(), live_value, hints)
    }

    pub(crate) fn answer<'a>(
        &'a self,
        path: FieldPath,
        value: Option<&'a Value>,
        hints: Vec<Hint>,
    ) -> Answer<'a> {
        let mut answer = Answer {
            path,
            value,
            state: State::Unowned,
            owners: Vec::new(),
            parents: Vec::new(),
            below: Vec::new(),
            hints,
        };
        for (owner, relation) in self.relations_to(answer.path.elements()) {
            let entry = Entry::new(self, owner);
            match relation {
                Relation::Owns(via) => answer.owners.push(Owner { entry, via, note: None }),
                Relation::OwnsAncestor => answer.parents.push(entry),
                Relation::OwnsDescendant => answer.below.push(entry),
            }
        }

        let co_owned_by_apply =
            answer.owners.iter().any(|owner| owner.entry.operation() == Operation::Apply);
        for owner in &mut answer.owners {
            owner.note = Note::for_owner(owner.entry.identity(), co_owned_by_apply);
        }

        answer.state = if schema::is_untracked(answer.path.elements()) {
            State::Untracked
        } else if !self.has_entries {
            State::NoManagedFields
        } else if answer.owners.is_empty() {
            State::Unowned
        } else {
            State::Owned
        };
        answer
    }

    /// Returns each owner that has anything to do with the path, sorted by identity.
    fn relations_to(&self, path: &[Element]) -> Vec<(OwnerId, Relation)> {
        let mut is_seen = vec![false; self.records.len()];
        let mut unseen_count = self.records.len();
        let mut relations = Vec::new();

        // A node has a mark for each owner whose entry contains it. Walk up from the deepest node.
        // The first mark of an owner is then at the point where its entry leaves the path, and only
        // that mark counts.
        for (depth, node) in self.nodes_along(path).into_iter().enumerate().rev() {
            if unseen_count == 0 {
                break;
            }

            let is_at_field = depth == path.len();
            for mark in &self.tree.node(node).marks {
                if is_seen[mark.owner] {
                    continue;
                }
                is_seen[mark.owner] = true;
                unseen_count -= 1;

                let owns_node = mark.is_member;
                let relation = match (is_at_field, owns_node) {
                    (true, true) => Relation::Owns(Via::Field),
                    (true, false) => Relation::OwnsDescendant,
                    (false, true) if self.is_atomic(&path[..depth], node) => {
                        Relation::Owns(Via::Atomic(FieldPath::new(path[..depth].to_vec())))
                    }
                    (false, true) => Relation::OwnsAncestor,
                    // The entry only passes through this ancestor, on its way to other fields.
                    (false, false) => continue,
                };
                relations.push((mark.owner, relation));
            }
        }

        // The IDs of the owners are in the order of their identities.
        relations.sort_unstable_by_key(|(owner, _)| *owner);
        relations
    }

    /// Returns the root and the node of each element, as far as the tree has them.
    fn nodes_along(&self, path: &[Element]) -> Vec<NodeId> {
        let mut nodes = Vec::with_capacity(path.len() + 1);
        let mut node = ROOT;
        nodes.push(node);
        for element in path {
            let Some(child) = self.tree.child(node, element) else { break };
            nodes.push(child);
            node = child;
        }
        nodes
    }

    /// Whether owning this node means owning everything below it. If the schema does not say,
    /// assume so when nobody owns a descendant: granular values usually have owned parts.
    fn is_atomic(&self, path: &[Element], node: NodeId) -> bool {
        match self.schema.structure_at(path) {
            Some(Structure::Atomic) => true,
            Some(Structure::Granular | Structure::Associative(_) | Structure::Set) => false,
            None => self.tree.node(node).children.is_empty(),
        }
    }
}

/// What an entry has to do with a field.
enum Relation {
    Owns(Via),
    /// The entry owns something that contains the field, but that is not atomic.
    OwnsAncestor,
    /// The entry owns only something inside the field.
    OwnsDescendant,
}
