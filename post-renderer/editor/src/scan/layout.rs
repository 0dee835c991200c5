//! Describes how a field is written: the byte ranges that an edit needs, and anything that prevents
//! the edit.

use std::ops::Range;

use granit_parser::ScalarStyle;

use crate::scan::tree::{AnchorId, NO_ANCHOR, Node, NodeId, NodeKind, Tree};

/// How a value is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// `nginx`
    Plain,
    /// `'nginx'`
    SingleQuoted,
    /// `"nginx"`
    DoubleQuoted,
    /// `|` or `>`
    Block,
    /// `*nginx`
    Alias,
    /// Nothing after the colon.
    Empty,
    /// A mapping or sequence.
    Collection,
    /// A scalar that cannot be overwritten with a string: its tag names another type, or it is
    /// empty and has a tag or an anchor.
    Unusable,
}

/// Why a field cannot be edited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Obstacle {
    /// An offset into the input.
    pub offset: usize,
    /// The reason, as part of a sentence.
    pub reason: &'static str,
}

/// An entry of a mapping.
#[derive(Debug, Clone)]
pub struct Entry {
    pub(crate) key: Range<usize>,
    /// Exact for aliases, flow collections and scalars, except that a block scalar's span may end
    /// in the next line's indentation.
    pub(crate) value: Range<usize>,
    pub form: Form,
    /// The value's anchor or, for an alias, the anchor it refers to. May be [`NO_ANCHOR`].
    pub(crate) anchor: AnchorId,
    /// How many aliases in the document refer to that anchor.
    pub(crate) alias_count: usize,
    /// The decoded scalar, following aliases. `None` for null and for collections.
    pub(crate) text: Option<String>,
}

/// The merge key that supplies the field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Merge {
    /// The index of the merge key's entry. The last one, if several supply the field.
    pub(crate) entry: usize,
    /// The scalar that it supplies. `None` for null and for collections.
    pub(crate) text: Option<String>,
}

/// The source layout of a field and of the mapping that contains it.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// The offset of the mapping.
    pub(crate) offset: usize,
    /// Whether the mapping is written in braces.
    pub(crate) is_flow: bool,
    /// All entries of the mapping, in the order in which they are written.
    pub(crate) entries: Vec<Entry>,
    /// The indices of the entries with the field's key, in order. Helm accepts repeated keys, so
    /// there may be several.
    pub(crate) own_entries: Vec<usize>,
    /// Set if a merge key supplies the field, whether or not the mapping has its own entry too.
    pub(crate) merge: Option<Merge>,
    /// Set if the field cannot be edited.
    pub obstacle: Option<Obstacle>,
}

impl Layout {
    /// Returns the effective entry, which is the last with the field's key.
    pub fn entry(&self) -> Option<&Entry> {
        self.own_entries.last().and_then(|&index| self.entries.get(index))
    }

    /// Whether the field has an entry, even an empty one, or comes from a merge key.
    pub fn is_present(&self) -> bool {
        !self.own_entries.is_empty() || self.merge.is_some()
    }

    /// Returns the scalar as Helm reads it.
    pub fn text(&self) -> Option<&str> {
        match self.entry() {
            Some(entry) => entry.text.as_deref(),
            None => self.merge.as_ref()?.text.as_deref(),
        }
    }
}

/// The ways to write null as a plain scalar.
const NULLS: [&str; 5] = ["", "~", "null", "Null", "NULL"];

/// Returns the text of a scalar, or `None` for null and for collections.
pub(crate) fn text_of<'n>(node: &'n Node<'_>) -> Option<&'n str> {
    match &node.kind {
        NodeKind::Scalar { text, style: ScalarStyle::Plain, tag }
            if NULLS.contains(&text.as_ref())
                && tag.as_ref().is_none_or(|tag| tag.core_suffix() == Some("null")) =>
        {
            None
        }
        NodeKind::Scalar { text, .. } => Some(text),
        _ => None,
    }
}

pub(crate) fn form_of(node: &Node<'_>) -> Form {
    match &node.kind {
        NodeKind::Alias(_) => Form::Alias,
        // Only the tags `!!str` and `!` say that the scalar is a string.
        NodeKind::Scalar { tag: Some(tag), .. }
            if tag.core_suffix() != Some("str") && tag.original() != "!" =>
        {
            Form::Unusable
        }
        NodeKind::Scalar { style, tag, .. } => match style {
            ScalarStyle::Plain
                if node.span.is_empty() && (tag.is_some() || node.anchor != NO_ANCHOR) =>
            {
                Form::Unusable
            }
            ScalarStyle::Plain if node.span.is_empty() => Form::Empty,
            ScalarStyle::Plain => Form::Plain,
            ScalarStyle::SingleQuoted => Form::SingleQuoted,
            ScalarStyle::DoubleQuoted => Form::DoubleQuoted,
            ScalarStyle::Literal | ScalarStyle::Folded => Form::Block,
        },
        NodeKind::Mapping { .. } | NodeKind::Sequence { .. } | NodeKind::Dropped => {
            Form::Collection
        }
    }
}

/// Describes the entries of a mapping, given as pairs of a key and a value.
pub(crate) fn entries_of(tree: &Tree<'_>, pairs: &[(NodeId, NodeId)]) -> Vec<Entry> {
    pairs.iter().map(|&(key, value)| entry_of(tree, key, value)).collect()
}

fn entry_of(tree: &Tree<'_>, key: NodeId, value: NodeId) -> Entry {
    let node = &tree.nodes[value];
    let (anchor, resolved) = match node.kind {
        NodeKind::Alias(anchor) => (anchor, tree.anchors.get(&anchor).map(|&id| &tree.nodes[id])),
        _ => (node.anchor, Some(node)),
    };
    Entry {
        key: tree.nodes[key].span.clone(),
        value: node.span.clone(),
        form: form_of(node),
        anchor,
        alias_count: tree.alias_uses.get(&anchor).map_or(0, |uses| uses.count),
        text: resolved.and_then(text_of).map(str::to_owned),
    }
}
