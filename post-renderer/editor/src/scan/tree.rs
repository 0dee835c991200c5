//! A tree of the nodes that rules need, with their byte spans.
//!
//! The tree is built from parser events in one pass, and aliases are never expanded. Other nodes
//! are dropped while parsing, so memory depends on a document's containers and annotations, not on
//! its size. A subtree with an anchor is kept whole, because an alias may make it part of a
//! workload.

use std::{borrow::Cow, collections::HashMap, ops::Range};

use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, Span, StructureStyle, Tag};

use crate::MAX_NESTING;

pub(crate) type NodeId = usize;
pub(crate) type AnchorId = usize;

/// The role of a node in a Kubernetes object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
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
    /// A scalar that a rule reads.
    Value,
    Elsewhere,
}

impl Place {
    fn child(self, key: &str) -> Self {
        match (self, key) {
            // A merge key keeps the place, since it adds entries to the same mapping.
            (Self::Items | Self::Containers | Self::Value | Self::Elsewhere, _) => Self::Elsewhere,
            (_, "<<") => self,
            (Self::Object | Self::Template, "metadata") => Self::Metadata,
            (Self::Object | Self::JobTemplate, "spec") => Self::Spec,
            (Self::Spec, "jobTemplate") => Self::JobTemplate,
            (Self::Object, "items") => Self::Items,
            (Self::Object, "kind" | "apiVersion")
            | (Self::Metadata, "name" | "namespace")
            | (Self::Spec, "replicas")
            | (Self::Annotations, _)
            | (Self::Container, "name" | "image") => Self::Value,
            (Self::Metadata, "annotations") => Self::Annotations,
            (Self::Spec, "template") => Self::Template,
            (Self::Template, "spec") => Self::PodSpec,
            (Self::PodSpec, "containers" | "initContainers") => Self::Containers,
            _ => Self::Elsewhere,
        }
    }

    fn item(self) -> Self {
        match self {
            Self::Items => Self::Object,
            Self::Containers => Self::Container,
            // `<<: [*a, {…}]`
            Self::Elsewhere | Self::Value => Self::Elsewhere,
            place => place,
        }
    }
}

#[derive(Debug)]
pub(crate) enum Kind<'a> {
    Scalar {
        text: Cow<'a, str>,
        style: ScalarStyle,
        tag: Option<Cow<'a, Tag>>,
    },
    Mapping {
        entries: Vec<(NodeId, NodeId)>,
        flow: bool,
    },
    Sequence {
        items: Vec<NodeId>,
    },
    Alias(AnchorId),
    /// A collection whose content no rule needs.
    Dropped,
}

#[derive(Debug)]
pub(crate) struct Node<'a> {
    pub(crate) kind: Kind<'a>,
    /// Offsets into the input. For a block collection, only the start is exact.
    pub(crate) span: Range<usize>,
    /// 0 means none.
    pub(crate) anchor: AnchorId,
}

/// How many aliases refer to an anchor, and the offset of the first.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Uses {
    pub(crate) count: usize,
    pub(crate) first: usize,
}

/// A parse error.
#[derive(Debug)]
pub(crate) struct ParseError {
    /// Offset into the input.
    pub(crate) at: usize,
    pub(crate) what: String,
}

impl ParseError {
    pub(super) fn is_too_deep(&self) -> bool {
        self.what == too_deep()
    }
}

fn too_deep() -> String {
    format!("nested deeper than {MAX_NESTING} levels")
}

/// The first document of a text.
#[derive(Debug, Default)]
pub(crate) struct Tree<'a> {
    pub(crate) nodes: Vec<Node<'a>>,
    pub(crate) root: Option<NodeId>,
    pub(crate) anchors: HashMap<AnchorId, NodeId>,
    pub(crate) uses: HashMap<AnchorId, Uses>,
    /// How many nodes the aliases would expand to.
    pub(crate) aliased: usize,
}

/// A collection that is being parsed.
struct Frame {
    /// `None` if the collection is dropped.
    node: Option<NodeId>,
    place: Place,
    /// Whether all descendants are kept, as they are below an anchor.
    whole: bool,
    mapping: bool,
    /// The collection's anchor, and the number of nodes before it.
    start: (AnchorId, usize),
    /// Set between a mapping's key and its value: the key's node if it is kept, and the value's
    /// place.
    key: Option<(Option<NodeId>, Place)>,
}

/// Which nodes a tree keeps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Keep {
    #[default]
    Workloads,
    Everything,
}

#[derive(Default)]
struct Builder<'a> {
    keep: Keep,
    tree: Tree<'a>,
    frames: Vec<Frame>,
    base: usize,
    /// The number of nodes so far, as if aliases were expanded. `sizes` has the same for each
    /// anchored collection.
    expanded: usize,
    sizes: HashMap<AnchorId, usize>,
}

fn parser(text: &str) -> impl Iterator<Item = Result<(Event<'_>, Span), granit_parser::ScanError>> {
    let mut options = granit_parser::options! {
        flow_nesting_limit: MAX_NESTING,
        block_nesting_limit: MAX_NESTING,
    };
    options.set_emit_comments(false);
    Parser::new_from_str_with_options(text, options)
}

/// Parses the first document in `text`, which starts at offset `base` of the input. After an error,
/// the tree holds what was parsed until then.
pub(crate) fn build(text: &str, base: usize, keep: Keep) -> (Tree<'_>, Result<(), ParseError>) {
    let mut builder = Builder { keep, base, ..Builder::default() };
    for event in parser(text) {
        let done = match event {
            Ok((Event::DocumentEnd | Event::StreamEnd, _)) => return (builder.tree, Ok(())),
            Ok((event, span)) => builder.take(event, span),
            Err(error) => Err(ParseError {
                at: base + error.marker().byte_offset().unwrap_or(0).min(text.len()),
                what: if *error.kind() == ErrorKind::RecursionLimitExceeded {
                    too_deep()
                } else {
                    error.info()
                },
            }),
        };
        if let Err(parse_error) = done {
            return (builder.tree, Err(parse_error));
        }
    }
    (builder.tree, Ok(()))
}

impl<'a> Builder<'a> {
    fn take(&mut self, event: Event<'a>, span: Span) -> Result<(), ParseError> {
        let bytes = span.byte_range().unwrap_or_default();
        let span = self.base + bytes.start..self.base + bytes.end;
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                let key = self.expects_key().then(|| text.clone());
                let kind = Kind::Scalar { text, style, tag };
                let node = self.place(kind, span, anchor);
                self.attach(node, key.as_deref());
            }
            Event::Alias(anchor) => {
                let size = self.sizes.get(&anchor).copied().unwrap_or_default();
                self.expanded = self.expanded.saturating_add(size);
                self.tree.aliased = self.tree.aliased.saturating_add(size);
                let uses = self.tree.uses.entry(anchor);
                uses.or_insert(Uses { count: 0, first: span.start }).count += 1;
                let node = self.place(Kind::Alias(anchor), span, 0);
                self.attach(node, None);
            }
            Event::MappingStart(style, anchor, _) => {
                let flow = style == StructureStyle::Flow;
                self.open(Kind::Mapping { entries: Vec::new(), flow }, span, anchor)?;
            }
            Event::SequenceStart(_, anchor, _) => {
                self.open(Kind::Sequence { items: Vec::new() }, span, anchor)?;
            }
            Event::MappingEnd | Event::SequenceEnd => {
                if let Some(&Frame { start: (anchor @ 1.., before), .. }) = self.frames.last() {
                    self.sizes.insert(anchor, self.expanded - before);
                }
                if let Some(node) = self.frames.pop().and_then(|frame| frame.node) {
                    self.tree.nodes[node].span.end = span.end;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn expects_key(&self) -> bool {
        self.frames.last().is_some_and(|frame| frame.mapping && frame.key.is_none())
    }

    /// Returns the next node's place, and whether it is kept whole.
    fn next_place(&self) -> (Place, bool) {
        let Some(frame) = self.frames.last() else {
            return (Place::Object, self.keep == Keep::Everything);
        };
        let place = match (&frame.key, frame.mapping) {
            (Some((_, place)), _) => *place,
            (None, true) => Place::Elsewhere,
            (None, false) => frame.place.item(),
        };
        (place, frame.whole)
    }

    /// Whether the next node is needed for its span: a key of a kept mapping, or any entry of a
    /// container.
    fn keeps_entries(&self) -> bool {
        let Some(frame) = self.frames.last() else { return false };
        let kept = frame.node.is_some_and(|node| {
            matches!(self.tree.nodes[node].kind, Kind::Mapping { .. } | Kind::Sequence { .. })
        });
        kept && (frame.place == Place::Container || self.expects_key())
    }

    /// Stores a node if it may be needed.
    fn place(&mut self, kind: Kind<'a>, span: Range<usize>, anchor: AnchorId) -> Option<NodeId> {
        let (place, whole) = self.next_place();
        self.expanded = self.expanded.saturating_add(1);
        let needed = place != Place::Elsewhere || whole || anchor != 0;
        if !needed && !self.keeps_entries() {
            return None;
        }
        let node = self.tree.nodes.len();
        self.tree.nodes.push(Node { kind, span, anchor });
        if anchor != 0 {
            self.tree.anchors.insert(anchor, node);
        }
        Some(node)
    }

    /// Attaches a scalar, an alias or a newly opened collection to its parent.
    fn attach(&mut self, node: Option<NodeId>, key: Option<&str>) {
        let Some(frame) = self.frames.last_mut() else {
            self.tree.root = self.tree.root.or(node);
            return;
        };
        if !frame.mapping {
            if let (Some(parent), Some(item)) = (frame.node, node)
                && let Kind::Sequence { items } = &mut self.tree.nodes[parent].kind
            {
                items.push(item);
            }
            return;
        }
        match frame.key.take() {
            None => {
                let place = key.map_or(Place::Elsewhere, |key| frame.place.child(key));
                frame.key = Some((node, place));
            }
            Some((Some(key), _)) => {
                if let (Some(parent), Some(value)) = (frame.node, node)
                    && let Kind::Mapping { entries, .. } = &mut self.tree.nodes[parent].kind
                {
                    entries.push((key, value));
                }
            }
            Some((None, _)) => {}
        }
    }

    fn open(
        &mut self,
        kind: Kind<'a>,
        span: Range<usize>,
        anchor: usize,
    ) -> Result<(), ParseError> {
        if self.frames.len() >= MAX_NESTING {
            return Err(ParseError { at: span.start, what: too_deep() });
        }
        let mapping = matches!(kind, Kind::Mapping { .. });
        let (place, whole) = self.next_place();
        let whole = whole || anchor != 0;
        let dropped = matches!(place, Place::Elsewhere | Place::Value) && !whole;
        let node = self.place(if dropped { Kind::Dropped } else { kind }, span, anchor);
        self.attach(node, None);
        self.frames.push(Frame {
            node,
            place,
            whole,
            mapping,
            start: (anchor, self.expanded),
            key: None,
        });
        Ok(())
    }
}
