//! Looks up the owners of one field.

use std::fmt;

use serde_json::Value;

use crate::{
    Element, Entry, ExpectedOwner, FieldPath, Hint, Identity, Note, Operation, Ownership,
    Structure, schema, tree::NodeId,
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
        let (met, unexpected): (Vec<&Identity>, Vec<_>) =
            owners.partition(|owner| expected.is(owner));
        let undecodable = ownership.undecodable().len();
        match (met.is_empty(), unexpected.is_empty()) {
            // An undecodable entry could hide an owner, but cannot excuse an unexpected one.
            (_, true) if undecodable > 0 => Expectation::Undecided { undecodable },
            (false, true) => Expectation::Met,
            (missing, _) => Expectation::Differs {
                unexpected: unexpected.into_iter().cloned().collect(),
                missing,
            },
        }
    }
}

impl Ownership {
    /// Looks up exactly this path. [`Self::lookup`] also resolves indices, partial keys and
    /// wildcards.
    pub fn at(&self, path: &FieldPath) -> Answer<'_> {
        self.answer(path.clone(), None, Vec::new())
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
        self.find_owners(&mut answer);
        let applied = |owner: &Owner<'_>| owner.entry.operation() == Operation::Apply;
        let co_owned_by_apply = answer.owners.iter().any(applied);
        for owner in &mut answer.owners {
            owner.note = Note::on(owner.entry.identity(), co_owned_by_apply);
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

    fn find_owners<'a>(&'a self, answer: &mut Answer<'a>) {
        let elements = answer.path.elements();
        let mut nodes: Vec<NodeId> = Vec::with_capacity(elements.len() + 1);
        let mut node = Some(0);
        for element in elements {
            let Some(parent) = node else { break };
            nodes.push(parent);
            node = self.tree.child(parent, element);
        }
        nodes.extend(node);

        // Walk up from the deepest node. An owner's first mark is where its own tree ends.
        let mut seen = vec![false; self.records.len()];
        let mut unseen = self.records.len();
        let mut claims: Vec<(usize, Claim)> = Vec::new();
        for (depth, node) in nodes.iter().enumerate().rev() {
            if unseen == 0 {
                break;
            }
            for mark in &self.tree.node(*node).marks {
                if std::mem::replace(&mut seen[mark.owner], true) {
                    continue;
                }
                unseen -= 1;
                let claim = match (depth == elements.len(), mark.member) {
                    (true, true) => Claim::Exact,
                    (true, false) => Claim::Below,
                    (false, true) if self.is_whole(&elements[..depth], *node) => {
                        Claim::Inherited(depth)
                    }
                    (false, true) => Claim::Parent,
                    (false, false) => continue,
                };
                claims.push((mark.owner, claim));
            }
        }
        claims.sort_unstable_by_key(|(owner, _)| *owner);
        for (owner, claim) in claims {
            let entry = Entry::new(self, owner);
            let via = match claim {
                Claim::Exact => Via::Field,
                Claim::Inherited(depth) => {
                    Via::Atomic(FieldPath::new(answer.path.elements()[..depth].to_vec()))
                }
                Claim::Parent => {
                    answer.parents.push(entry);
                    continue;
                }
                Claim::Below => {
                    answer.below.push(entry);
                    continue;
                }
            };
            answer.owners.push(Owner { entry, via, note: None });
        }
    }

    /// Whether owning this node means owning everything below it. If the schema does not say,
    /// assume so when nobody owns a descendant: granular values usually have owned parts.
    fn is_whole(&self, path: &[Element], node: NodeId) -> bool {
        match self.schema.structure_at(path) {
            Some(Structure::Atomic) => true,
            Some(Structure::Granular | Structure::Associative(_) | Structure::Set) => false,
            None => self.tree.node(node).children.is_empty(),
        }
    }
}

enum Claim {
    Exact,
    Below,
    /// Through the atomic node at this depth.
    Inherited(usize),
    Parent,
}
