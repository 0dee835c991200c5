//! Finds where a value is written.
//!
//! Aliases and merge keys let a key take its value from another place of the document. A person
//! would change it at that place, so that the keys which share it go on sharing it.

use belay_connect::dialect::{Preserve, to_standard_yaml};
use belay_ownership::FieldPath;
use granit_parser::ScalarStyle;

use crate::scan::{
    Entry, Form, Layout, NOT_STANDARD, Obstacle,
    extract::{Extractor, PathEnd},
    find_unicode_line_break,
    layout::entries_of,
    tree::{self, NodeId, NodeKind, Tree},
};

/// The deepest part of a path that a document has.
#[derive(Debug)]
pub(crate) struct Origin {
    pub(crate) reached: Reached,
    /// How many elements of the path lead there.
    pub(crate) depth: usize,
    /// By how many columns the document indents a nested mapping, if it has one.
    pub(crate) indent: Option<usize>,
    /// Whether the last value is a block scalar, which a further line break would change.
    pub(crate) ends_in_block: bool,
}

/// What the document holds at the point where the path ends or leaves it.
#[derive(Debug)]
pub(crate) enum Reached {
    /// The document has no content.
    Nothing,
    Mapping(Layout),
    /// Anything but a mapping, with the collection that holds it.
    Value {
        parent: Layout,
        entry: Entry,
    },
}

/// Follows `path` in the first document of `text` as far as it leads.
pub(crate) fn find_origin(text: &str, path: &FieldPath) -> Result<Origin, Obstacle> {
    if let Some(offset) = find_unicode_line_break(text.as_bytes()) {
        return Err(Obstacle { offset, reason: NOT_STANDARD });
    }
    let standard = to_standard_yaml(text, Preserve::Spans);
    let (tree, parsed) = tree::build(&standard, 0, tree::Retain::Everything);
    parsed.map_err(|error| Obstacle { offset: error.offset, reason: NOT_STANDARD })?;

    let Some(root) = tree.root else {
        return Ok(Origin {
            reached: Reached::Nothing,
            depth: 0,
            indent: None,
            ends_in_block: false,
        });
    };
    // A values file has no annotations, so the prefix does not matter.
    let extractor = Extractor::new(&tree, 0, "");
    let PathEnd { node, depth } = extractor.follow_path(root, path).map_err(|error| Obstacle {
        offset: error.offset,
        reason: "its merge keys are too many to follow",
    })?;

    let mut reached = match layout_of(&tree, node) {
        Some(layout) => Reached::Mapping(layout),
        None => value_at(&tree, node),
    };
    // If the root is only an empty scalar, the document has no content either.
    let is_empty = matches!(&reached, Reached::Value { entry, .. } if entry.form == Form::Empty);
    if node == root && is_empty {
        reached = Reached::Nothing;
    }

    let ends_in_block = matches!(
        tree.nodes.last().map(|last| &last.kind),
        Some(NodeKind::Scalar { style: ScalarStyle::Literal | ScalarStyle::Folded, .. })
    );
    Ok(Origin { reached, depth, indent: measure_indent(text, &tree, root), ends_in_block })
}

/// Describes a node, if it is a mapping.
fn layout_of(tree: &Tree<'_>, node: NodeId) -> Option<Layout> {
    let NodeKind::Mapping { entries, is_flow } = &tree.nodes[node].kind else { return None };
    let offset = tree.nodes[node].span.start;
    Some(Layout {
        offset,
        is_flow: *is_flow,
        entries: entries_of(tree, entries),
        ..Layout::default()
    })
}

/// Describes a node that is not a mapping, together with the mapping in which it is a value.
fn value_at(tree: &Tree<'_>, node: NodeId) -> Reached {
    for (id, candidate) in tree.nodes.iter().enumerate() {
        if let NodeKind::Mapping { entries, .. } = &candidate.kind
            && let Some(index) = entries.iter().position(|&(_, value)| value == node)
            && let Some(parent) = layout_of(tree, id)
        {
            return Reached::Value { entry: parent.entries[index].clone(), parent };
        }
    }

    // The root and the items of a list have no key, so the node stands in for it.
    let entry = entries_of(tree, &[(node, node)]).remove(0);
    Reached::Value { parent: Layout::default(), entry }
}

/// Measures the indentation of the first block mapping that is nested directly in the root.
fn measure_indent(text: &str, tree: &Tree<'_>, root: NodeId) -> Option<usize> {
    let column = |node: NodeId| {
        let before = text.get(..tree.nodes[node].span.start)?;
        Some(before.len() - before.rfind('\n').map_or(0, |newline| newline + 1))
    };
    let NodeKind::Mapping { entries, is_flow: false } = &tree.nodes[root].kind else { return None };
    entries.iter().find_map(|&(key, value)| {
        let NodeKind::Mapping { entries, is_flow: false } = &tree.nodes[value].kind else {
            return None;
        };
        let &(first_key, _) = entries.first()?;
        column(first_key)?.checked_sub(column(key)?).filter(|&width| width > 0)
    })
}
