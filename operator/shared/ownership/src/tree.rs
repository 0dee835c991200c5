//! Merges all entries of an object into one tree, so that one walk answers a lookup for all
//! managers.

use std::collections::BTreeMap;

use crate::{Element, FieldPath, decode::DecodedEntry};

/// The index of a node in [`Tree`].
pub(crate) type NodeId = usize;

/// The index of an owner's record in [`crate::Ownership`].
pub(crate) type OwnerId = usize;

/// The node of the whole object.
pub(crate) const ROOT: NodeId = 0;

#[derive(Debug, Default)]
pub(crate) struct Node {
    pub(crate) children: BTreeMap<Element, NodeId>,
    /// The owners of this node or of a descendant, sorted by owner.
    pub(crate) marks: Vec<Mark>,
}

/// Says that an owner's entry contains a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mark {
    pub(crate) owner: OwnerId,
    /// Whether the owner owns the node itself, and not only some of its descendants.
    pub(crate) is_member: bool,
}

/// The fields of all entries. The nodes are stored in one vector, so that building and dropping the
/// tree need no recursion.
#[derive(Debug)]
pub(crate) struct Tree {
    nodes: Vec<Node>,
}

impl Tree {
    pub(crate) fn new() -> Self {
        Self { nodes: vec![Node::default()] }
    }

    pub(crate) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id]
    }

    pub(crate) fn child(&self, id: NodeId, element: &Element) -> Option<NodeId> {
        self.nodes[id].children.get(element).copied()
    }

    /// Returns the node at a path, if any entry has it.
    pub(crate) fn find(&self, path: &[Element]) -> Option<NodeId> {
        path.iter().try_fold(ROOT, |node, element| self.child(node, element))
    }

    /// Adds an owner's fields. Owners must be added in ascending order, and may repeat.
    pub(crate) fn add(&mut self, owner: OwnerId, entry: DecodedEntry) {
        // Nobody owns the whole object, even if an entry has `.` at its root.
        self.add_mark(ROOT, Mark { owner, is_member: false });

        // The node in this tree for each of the entry's nodes so far.
        let mut ids: Vec<NodeId> = Vec::with_capacity(entry.nodes.len());
        for node in entry.nodes {
            let parent = match node.parent {
                Some(index) => ids[index],
                None => ROOT,
            };
            let id = self.find_or_add_child(parent, node.element);
            self.add_mark(id, Mark { owner, is_member: node.is_member });
            ids.push(id);
        }
    }

    fn find_or_add_child(&mut self, parent: NodeId, element: Element) -> NodeId {
        let unused_id = self.nodes.len();
        let id = *self.nodes[parent].children.entry(element).or_insert(unused_id);
        if id == unused_id {
            self.nodes.push(Node::default());
        }
        id
    }

    /// Adds a mark, or merges it into the owner's existing one, which can only be the last.
    fn add_mark(&mut self, id: NodeId, mark: Mark) {
        let marks = &mut self.nodes[id].marks;
        match marks.last_mut() {
            Some(last) if last.owner == mark.owner => last.is_member |= mark.is_member,
            _ => marks.push(mark),
        }
    }

    pub(crate) fn mark_of(&self, id: NodeId, owner: OwnerId) -> Option<Mark> {
        let marks = &self.nodes[id].marks;
        let index = marks.binary_search_by_key(&owner, |mark| mark.owner).ok()?;
        Some(marks[index])
    }

    /// Returns an owner's paths, sorted.
    pub(crate) fn paths_of(&self, owner: OwnerId) -> Vec<FieldPath> {
        let mut paths = Vec::new();
        // For each node that is being visited, the stack has its remaining children and its path.
        let mut stack = vec![(self.nodes[ROOT].children.iter(), FieldPath::root())];
        while let Some((children, path)) = stack.last_mut() {
            let Some((element, id)) = children.next() else {
                stack.pop();
                continue;
            };
            let Some(mark) = self.mark_of(*id, owner) else { continue };

            let path = path.clone().join(element.clone());
            if mark.is_member {
                paths.push(path.clone());
            }
            stack.push((self.nodes[*id].children.iter(), path));
        }
        paths
    }

    /// Counts an owner's paths.
    pub(crate) fn count_of(&self, owner: OwnerId) -> usize {
        (0..self.nodes.len())
            .filter_map(|id| self.mark_of(id, owner))
            .filter(|mark| mark.is_member)
            .count()
    }
}
