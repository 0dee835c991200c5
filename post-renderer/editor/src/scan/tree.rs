//! Parses a document into a tree of the nodes that the scan needs, with their byte ranges.
//!
//! A document may be huge, and its aliases may expand to far more. So the tree is built from parser
//! events in one pass, aliases are never expanded, and nodes that the scan does not need are
//! dropped at once. Memory then depends on a document's containers and annotations, not on its
//! size. A subtree with an anchor is kept whole, because an alias may make it part of a workload.

use std::{borrow::Cow, collections::HashMap, ops::Range};

use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, Span, StructureStyle, Tag};

use crate::MAX_NESTING;

/// An index into [`Tree::nodes`].
pub(crate) type NodeId = usize;
/// The number that the parser gives to an anchor (`&name`), and to each alias of it (`*name`).
pub(crate) type AnchorId = usize;

/// The parser numbers anchors from 1, and gives this to a node that has none.
pub(crate) const NO_ANCHOR: AnchorId = 0;

/// The role of a node in a Kubernetes object. The roles of collections are named after their place
/// on the way to a workload's annotations and containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NodeRole {
    Object,
    Items,
    Metadata,
    Annotations,
    Spec,
    JobTemplate,
    Template,
    PodSpec,
    Containers,
    Container,
    /// A scalar that the scan reads.
    Scalar,
    /// Anything that the scan does not read.
    Unread,
}

impl NodeRole {
    /// Returns the role of the value under `key` in a mapping that has this role.
    fn child(self, key: &str) -> Self {
        match (self, key) {
            (Self::Items | Self::Containers | Self::Scalar | Self::Unread, _) => Self::Unread,
            // A merge key keeps the role, since it adds entries to the same mapping.
            (_, "<<") => self,
            (Self::Object | Self::Template, "metadata") => Self::Metadata,
            (Self::Object | Self::JobTemplate, "spec") => Self::Spec,
            (Self::Spec, "jobTemplate") => Self::JobTemplate,
            (Self::Object, "items") => Self::Items,
            (Self::Object, "kind" | "apiVersion")
            | (Self::Metadata, "name" | "namespace")
            | (Self::Spec, "replicas")
            | (Self::Annotations, _)
            | (Self::Container, "name" | "image") => Self::Scalar,
            (Self::Metadata, "annotations") => Self::Annotations,
            (Self::Spec, "template") => Self::Template,
            (Self::Template, "spec") => Self::PodSpec,
            (Self::PodSpec, "containers" | "initContainers") => Self::Containers,
            _ => Self::Unread,
        }
    }

    /// Returns the role of the items in a sequence that has this role.
    fn item(self) -> Self {
        match self {
            Self::Items => Self::Object,
            Self::Containers => Self::Container,
            Self::Unread | Self::Scalar => Self::Unread,
            // Where a mapping belongs, a sequence can be a merge key's value: `<<: [*a, {…}]`.
            role => role,
        }
    }
}

#[derive(Debug)]
pub(crate) enum NodeKind<'a> {
    Scalar {
        text: Cow<'a, str>,
        style: ScalarStyle,
        tag: Option<Cow<'a, Tag>>,
    },
    Mapping {
        /// The key and the value of each entry, in the order in which they are written.
        entries: Vec<(NodeId, NodeId)>,
        is_flow: bool,
    },
    Sequence {
        items: Vec<NodeId>,
    },
    Alias(AnchorId),
    /// A collection whose content the scan does not need.
    Dropped,
}

#[derive(Debug)]
pub(crate) struct Node<'a> {
    pub(crate) kind: NodeKind<'a>,
    /// Offsets into the input. For a block collection, only the start is exact.
    pub(crate) span: Range<usize>,
    /// May be [`NO_ANCHOR`].
    pub(crate) anchor: AnchorId,
}

/// How many aliases refer to an anchor, and the offset of the first.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AliasUses {
    pub(crate) count: usize,
    pub(crate) first_offset: usize,
}

#[derive(Debug)]
pub(crate) struct ParseError {
    /// Offset into the input.
    pub(crate) offset: usize,
    pub(crate) reason: String,
    /// Whether the document exceeds [`MAX_NESTING`], as opposed to having invalid syntax.
    pub(super) is_too_deep: bool,
}

impl ParseError {
    pub(super) fn new(offset: usize, reason: impl Into<String>) -> Self {
        Self { offset, reason: reason.into(), is_too_deep: false }
    }

    fn too_deep(offset: usize) -> Self {
        let reason = format!("nested deeper than {MAX_NESTING} levels");
        Self { offset, reason, is_too_deep: true }
    }
}

/// The first document of a text.
#[derive(Debug, Default)]
pub(crate) struct Tree<'a> {
    pub(crate) nodes: Vec<Node<'a>>,
    /// `None` if parsing ended before the first node.
    pub(crate) root: Option<NodeId>,
    /// The node that each anchor is attached to.
    pub(crate) anchors: HashMap<AnchorId, NodeId>,
    pub(crate) alias_uses: HashMap<AnchorId, AliasUses>,
    /// How many nodes the aliases would expand to.
    pub(crate) aliased_node_count: usize,
}

/// A mapping or sequence whose end the parser has not reached yet.
struct OpenCollection {
    /// `None` if the tree has no node for it.
    node: Option<NodeId>,
    role: NodeRole,
    /// Whether all descendants are kept, as they are below an anchor.
    keeps_all: bool,
    is_mapping: bool,
    anchor: AnchorId,
    /// The value of [`Builder::expanded_node_count`] when the collection's content began.
    expanded_count_at_start: usize,
    pending_key: Option<PendingKey>,
}

/// A key of a mapping whose value has not been parsed yet.
struct PendingKey {
    /// `None` if the tree has no node for it.
    node: Option<NodeId>,
    value_role: NodeRole,
}

/// Which nodes a tree keeps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Retain {
    /// Only the nodes that the scan reads in a workload.
    #[default]
    Workloads,
    Everything,
}

#[derive(Default)]
struct Builder<'a> {
    retain: Retain,
    tree: Tree<'a>,
    /// The collections around the next node, from the outermost to the innermost.
    stack: Vec<OpenCollection>,
    /// The offset of the text in the input.
    base: usize,
    /// The number of nodes so far, as if aliases were expanded.
    expanded_node_count: usize,
    /// The number of nodes in each anchored collection, as if aliases were expanded.
    anchor_sizes: HashMap<AnchorId, usize>,
}

pub(super) fn parser(
    text: &str,
) -> impl Iterator<Item = Result<(Event<'_>, Span), granit_parser::ScanError>> {
    let mut options = granit_parser::options! {
        flow_nesting_limit: MAX_NESTING,
        block_nesting_limit: MAX_NESTING,
    };
    options.set_emit_comments(false);
    Parser::new_from_str_with_options(text, options)
}

/// Parses the first document in `text`, which starts at offset `base` of the input. After an error,
/// the tree holds what was parsed until then.
pub(crate) fn build(text: &str, base: usize, retain: Retain) -> (Tree<'_>, Result<(), ParseError>) {
    let mut builder = Builder { retain, base, ..Builder::default() };
    for event in parser(text) {
        let result = match event {
            Ok((Event::DocumentEnd | Event::StreamEnd, _)) => return (builder.tree, Ok(())),
            Ok((event, span)) => builder.handle(event, span),
            Err(error) => {
                let offset = base + error.marker().byte_offset().unwrap_or(0).min(text.len());
                if *error.kind() == ErrorKind::RecursionLimitExceeded {
                    Err(ParseError::too_deep(offset))
                } else {
                    Err(ParseError::new(offset, error.info()))
                }
            }
        };
        if let Err(parse_error) = result {
            return (builder.tree, Err(parse_error));
        }
    }
    (builder.tree, Ok(()))
}

impl<'a> Builder<'a> {
    fn handle(&mut self, event: Event<'a>, span: Span) -> Result<(), ParseError> {
        let bytes = span.byte_range().unwrap_or_default();
        let span = self.base + bytes.start..self.base + bytes.end;

        match event {
            Event::Scalar(text, style, anchor, tag) => {
                let key_text = if self.expects_key() { Some(text.clone()) } else { None };
                let node = self.store(NodeKind::Scalar { text, style, tag }, span, anchor);
                self.attach(node, key_text.as_deref());
            }
            Event::Alias(anchor) => self.add_alias(anchor, span),
            Event::MappingStart(style, anchor, _) => {
                let is_flow = style == StructureStyle::Flow;
                self.open(NodeKind::Mapping { entries: Vec::new(), is_flow }, span, anchor)?;
            }
            Event::SequenceStart(_, anchor, _) => {
                self.open(NodeKind::Sequence { items: Vec::new() }, span, anchor)?;
            }
            Event::MappingEnd | Event::SequenceEnd => self.close(span.end),
            _ => {}
        }
        Ok(())
    }

    fn add_alias(&mut self, anchor: AnchorId, span: Range<usize>) {
        // An alias counts as all the nodes in the collection that it refers to.
        let size = self.anchor_sizes.get(&anchor).copied().unwrap_or_default();
        self.expanded_node_count = self.expanded_node_count.saturating_add(size);
        self.tree.aliased_node_count = self.tree.aliased_node_count.saturating_add(size);

        let uses = self
            .tree
            .alias_uses
            .entry(anchor)
            .or_insert(AliasUses { count: 0, first_offset: span.start });
        uses.count += 1;

        let node = self.store(NodeKind::Alias(anchor), span, NO_ANCHOR);
        self.attach(node, None);
    }

    /// Begins a mapping or a sequence.
    fn open(
        &mut self,
        kind: NodeKind<'a>,
        span: Range<usize>,
        anchor: AnchorId,
    ) -> Result<(), ParseError> {
        if self.stack.len() >= MAX_NESTING {
            return Err(ParseError::too_deep(span.start));
        }

        let is_mapping = matches!(kind, NodeKind::Mapping { .. });
        let role = self.next_role();
        let keeps_all = self.keeps_all() || anchor != NO_ANCHOR;
        let is_dropped = matches!(role, NodeRole::Unread | NodeRole::Scalar) && !keeps_all;
        let node = self.store(if is_dropped { NodeKind::Dropped } else { kind }, span, anchor);
        self.attach(node, None);

        self.stack.push(OpenCollection {
            node,
            role,
            keeps_all,
            is_mapping,
            anchor,
            expanded_count_at_start: self.expanded_node_count,
            pending_key: None,
        });
        Ok(())
    }

    /// Ends the innermost mapping or sequence.
    fn close(&mut self, end: usize) {
        let Some(collection) = self.stack.pop() else { return };
        if collection.anchor != NO_ANCHOR {
            self.anchor_sizes.insert(
                collection.anchor,
                self.expanded_node_count - collection.expanded_count_at_start,
            );
        }
        if let Some(node) = collection.node {
            self.tree.nodes[node].span.end = end;
        }
    }

    fn expects_key(&self) -> bool {
        self.stack.last().is_some_and(|parent| parent.is_mapping && parent.pending_key.is_none())
    }

    fn next_role(&self) -> NodeRole {
        let Some(parent) = self.stack.last() else { return NodeRole::Object };
        match &parent.pending_key {
            Some(key) => key.value_role,
            None if parent.is_mapping => NodeRole::Unread,
            None => parent.role.item(),
        }
    }

    /// Whether the next node is kept with all its descendants, whatever their roles.
    fn keeps_all(&self) -> bool {
        match self.stack.last() {
            Some(parent) => parent.keeps_all,
            None => self.retain == Retain::Everything,
        }
    }

    /// Whether the next node is needed although it has no role. Lookups need the keys of every kept
    /// mapping, and removing an image needs the byte ranges of all entries of its container.
    fn parent_needs_next_node(&self) -> bool {
        let Some(parent) = self.stack.last() else { return false };
        let is_parent_kept = parent.node.is_some_and(|node| {
            matches!(
                self.tree.nodes[node].kind,
                NodeKind::Mapping { .. } | NodeKind::Sequence { .. }
            )
        });
        is_parent_kept && (parent.role == NodeRole::Container || self.expects_key())
    }

    /// Counts a node, and adds it to the tree if it may be needed.
    fn store(
        &mut self,
        kind: NodeKind<'a>,
        span: Range<usize>,
        anchor: AnchorId,
    ) -> Option<NodeId> {
        self.expanded_node_count = self.expanded_node_count.saturating_add(1);

        let is_needed = self.next_role() != NodeRole::Unread
            || self.keeps_all()
            || anchor != NO_ANCHOR
            || self.parent_needs_next_node();
        if !is_needed {
            return None;
        }

        let node = self.tree.nodes.len();
        self.tree.nodes.push(Node { kind, span, anchor });
        if anchor != NO_ANCHOR {
            self.tree.anchors.insert(anchor, node);
        }
        Some(node)
    }

    /// Attaches a scalar, an alias or a newly opened collection to its parent. If the node is a
    /// scalar that serves as a key, `key_text` is its text.
    fn attach(&mut self, node: Option<NodeId>, key_text: Option<&str>) {
        let Some(parent) = self.stack.last_mut() else {
            self.tree.root = self.tree.root.or(node);
            return;
        };

        if !parent.is_mapping {
            if let (Some(sequence), Some(item)) = (parent.node, node)
                && let NodeKind::Sequence { items } = &mut self.tree.nodes[sequence].kind
            {
                items.push(item);
            }
            return;
        }

        // In a mapping, keys and values alternate.
        let Some(pending_key) = parent.pending_key.take() else {
            let value_role = key_text.map_or(NodeRole::Unread, |key| parent.role.child(key));
            parent.pending_key = Some(PendingKey { node, value_role });
            return;
        };
        if let (Some(mapping), Some(key), Some(value)) = (parent.node, pending_key.node, node)
            && let NodeKind::Mapping { entries, .. } = &mut self.tree.nodes[mapping].kind
        {
            entries.push((key, value));
        }
    }
}
