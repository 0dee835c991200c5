//! Resolves a query to paths.
//!
//! `managedFields` names a list item by its whole key, as in
//! `ports[containerPort=80,protocol="TCP"]`. People type `ports[0]`, `ports[containerPort=80]` or
//! `ports[*]`, and they forget to quote names with dots. This module finds the paths that they
//! mean, with the help of the entries of `managedFields`, the schema and the live object.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{
    Answer, Element, FieldPath, Hint, Key, Literal, Ownership, Query, Segment, Structure,
    path::{child_value, has_key, key_of, needs_no_quotes},
    schema::FieldType,
    tree::{NodeId, ROOT},
};

/// The most answers that one query gives.
pub const MAX_ANSWERS: usize = 5_000;

/// The most parts that an unquoted name with dots may have. Each possible length costs a lookup.
const MAX_NAME_PARTS: usize = 16;

/// The result of a query, with one answer per matching path.
#[derive(Debug, Clone)]
pub struct Lookup<'a> {
    /// Never empty. Matches of a wildcard are in the live object's order, and others are sorted.
    pub answers: Vec<Answer<'a>>,
    /// Whether more than [`MAX_ANSWERS`] paths matched.
    pub truncated: bool,
}

/// A partly resolved path.
struct Cursor<'a> {
    /// The path so far.
    elements: Vec<Element>,
    /// The index of the query's next segment.
    next_segment: usize,
    /// The node at this path in the tree of all entries' fields, if any entry has it.
    node: Option<NodeId>,
    /// The value at this path, if the live object has it.
    live: Option<&'a Value>,
    /// The type at this path, if the schema has it.
    field_type: Option<&'static FieldType>,
    hints: Vec<Hint>,
}

impl<'a> Cursor<'a> {
    fn structure(&self) -> Option<Structure> {
        self.field_type.map(|field_type| field_type.structure)
    }

    fn live_items(&self) -> impl Iterator<Item = &'a Value> + use<'a> {
        self.live.and_then(Value::as_array).into_iter().flatten()
    }

    fn live_child(&self, element: &Element) -> Option<&'a Value> {
        child_value(self.live?, element)
    }
}

/// An element below a cursor.
struct Child<'a> {
    element: Element,
    /// The live value, if it has already been found. That saves searching the list again.
    live: Option<&'a Value>,
}

impl Ownership {
    /// Looks up the owners of every path that a query matches.
    ///
    /// With `live` (the whole object, or only the queried fields), indices are resolved, unowned
    /// items are found, and answers include values.
    pub fn lookup<'a>(&'a self, query: &Query, live: Option<&'a Value>) -> Lookup<'a> {
        let segments = query.segments();
        let mut answers = Vec::new();
        let mut truncated = false;
        let mut stack = vec![Cursor {
            elements: Vec::with_capacity(segments.len()),
            next_segment: 0,
            node: Some(ROOT),
            live,
            field_type: Some(self.schema.root()),
            hints: Vec::new(),
        }];

        while let Some(cursor) = stack.pop() {
            if answers.len() == MAX_ANSWERS {
                truncated = true;
                break;
            }
            let Some(segment) = segments.get(cursor.next_segment) else {
                let path = FieldPath::new(cursor.elements);
                answers.push(self.answer(path, cursor.live, cursor.hints));
                continue;
            };

            let first_new_cursor = stack.len();
            match segment {
                Segment::One(Element::Field(name)) => {
                    stack.push(self.descend_field(cursor, name, segments));
                }
                Segment::One(Element::Key(key)) => self.descend_items(&cursor, key, &mut stack),
                Segment::One(element @ Element::Value(_)) => {
                    stack.push(self.descend(cursor, element.clone()));
                }
                Segment::One(Element::Index(index)) => {
                    stack.push(self.descend_index(cursor, *index));
                }
                Segment::All => self.descend_all(cursor, segments.len(), &mut stack),
            }

            // Limit the cursors too, so that they cannot outgrow the answers.
            if stack.len() - first_new_cursor > MAX_ANSWERS {
                stack.truncate(first_new_cursor + MAX_ANSWERS);
                truncated = true;
            }
            // Reverse the new cursors, so that they are popped in their original order.
            stack[first_new_cursor..].reverse();
        }

        Lookup { answers, truncated }
    }

    /// Descends by one element, and moves on to the query's next segment.
    fn descend<'a>(&self, mut cursor: Cursor<'a>, element: Element) -> Cursor<'a> {
        cursor.node = self.child_node(&cursor, &element);
        cursor.live = cursor.live_child(&element);
        cursor.field_type = cursor.field_type.and_then(|parent| parent.child(&element));
        cursor.elements.push(element);
        cursor.next_segment += 1;
        cursor
    }

    /// Descends into a field or, if it does not exist, into a dotted name that starts with it.
    ///
    /// Helm charts set both the labels `app` and `app.kubernetes.io/name`. For
    /// `labels.app.kubernetes.io/name` to work, `app` is only accepted if the next segment exists
    /// below it.
    fn descend_field<'a>(
        &self,
        mut cursor: Cursor<'a>,
        name: &str,
        segments: &[Segment],
    ) -> Cursor<'a> {
        let element = Element::field(name);
        let following = &segments[cursor.next_segment + 1..];
        let mut parts = vec![name];
        parts.extend(following.iter().map_while(|segment| match segment {
            Segment::One(Element::Field(next)) if needs_no_quotes(next) => Some(next.as_ref()),
            _ => None,
        }));

        let may_be_dotted_name = match parts.get(1) {
            Some(next) => needs_no_quotes(name) && !self.has_grandchild(&cursor, &element, next),
            None => false,
        };
        if !may_be_dotted_name {
            return self.descend(cursor, element);
        }

        // The longest name that exists wins.
        for count in (2..=parts.len().min(MAX_NAME_PARTS)).rev() {
            let name = parts[..count].join(".");
            let joined = Element::field(&name);
            if self.has_child(&cursor, &joined) {
                // The name uses up one segment of the query for each of its parts.
                cursor.next_segment += count - 1;
                cursor.hints.push(Hint::QuoteName { name });
                return self.descend(cursor, joined);
            }
        }
        self.descend(cursor, element)
    }

    fn has_child(&self, cursor: &Cursor<'_>, element: &Element) -> bool {
        self.child_node(cursor, element).is_some() || cursor.live_child(element).is_some()
    }

    fn has_grandchild(&self, cursor: &Cursor<'_>, child: &Element, grandchild: &str) -> bool {
        let grandchild = Element::field(grandchild);
        let child_node = self.child_node(cursor, child);
        if child_node.is_some_and(|node| self.tree.child(node, &grandchild).is_some()) {
            return true;
        }

        cursor.live_child(child).is_some_and(|live| child_value(live, &grandchild).is_some())
    }

    /// Descends into every item that matches the key. A complete key matches at most one.
    fn descend_items<'a>(&self, cursor: &Cursor<'a>, key: &Key, stack: &mut Vec<Cursor<'a>>) {
        let is_complete = match cursor.structure() {
            Some(Structure::Associative(names)) => names.iter().all(|name| key.get(name).is_some()),
            _ => false,
        };

        let mut keys = if is_complete { BTreeSet::new() } else { self.complete_key(cursor, key) };
        // A complete key is used as it is. So is a partial one that matches no item, so that every
        // query gets an answer.
        if keys.is_empty() {
            keys.insert(key.clone());
        }

        let children = keys.into_iter().map(|key| Child { element: Element::Key(key), live: None });
        self.descend_each(cursor, children.collect(), stack);
    }

    /// Returns the keys of all items that match a partial key, in the entries or the live object.
    fn complete_key(&self, cursor: &Cursor<'_>, partial: &Key) -> BTreeSet<Key> {
        let mut keys = BTreeSet::new();
        for element in self.children_in_entries(cursor) {
            if let Element::Key(key) = element
                && partial.is_part_of(key)
            {
                keys.insert(key.clone());
            }
        }

        let names = self.key_names(cursor);
        for item in cursor.live_items().filter(|item| has_key(item, partial)) {
            match key_of(item, names.iter().map(AsRef::as_ref)) {
                Some(key) if partial.is_part_of(&key) => keys.insert(key),
                // The query selects the item by a field that is not part of its key.
                _ => keys.insert(partial.clone()),
            };
        }
        keys
    }

    /// Descends into the item at an index. If the list identifies its items by key or by value, the
    /// live object must say which item that is.
    fn descend_index<'a>(&self, mut cursor: Cursor<'a>, index: i64) -> Cursor<'a> {
        let kind = self.list_kind(&cursor);
        let mut element = Element::Index(index);
        if kind != ListKind::Positions {
            let item = cursor.live_child(&element);
            match item.and_then(|item| self.identify_item(&cursor, kind, item)) {
                Some(identified) => element = identified,
                None if cursor.live.is_some_and(Value::is_array) => {
                    cursor.hints.push(Hint::NoSuchPosition { index });
                }
                None => cursor.hints.push(Hint::PositionNeedsObject { index }),
            }
        }

        self.descend(cursor, element)
    }

    /// Descends into all children. If there are none, the query ends here.
    fn descend_all<'a>(
        &self,
        mut cursor: Cursor<'a>,
        segment_count: usize,
        stack: &mut Vec<Cursor<'a>>,
    ) {
        let children = self.all_children(&cursor);
        if children.is_empty() {
            cursor.next_segment = segment_count;
            cursor.hints.push(Hint::NothingBelow);
            stack.push(cursor);
        } else {
            self.descend_each(&cursor, children, stack);
        }
    }

    /// Returns each child once: first those of the live object, then those that only the entries
    /// have.
    fn all_children<'a>(&self, cursor: &Cursor<'a>) -> Vec<Child<'a>> {
        let mut children = Vec::new();
        for (name, value) in cursor.live.and_then(Value::as_object).into_iter().flatten() {
            children.push(Child { element: Element::field(name), live: Some(value) });
        }

        let kind = self.list_kind(cursor);
        for (index, item) in (0_i64..).zip(cursor.live_items()) {
            let element = self.identify_item(cursor, kind, item).unwrap_or(Element::Index(index));
            children.push(Child { element, live: Some(item) });
        }

        for element in self.children_in_entries(cursor) {
            children.push(Child { element: element.clone(), live: None });
        }

        let mut seen = BTreeSet::new();
        children.retain(|child| seen.insert(child.element.clone()));
        children
    }

    /// Adds one cursor for each child.
    fn descend_each<'a>(
        &self,
        cursor: &Cursor<'a>,
        children: Vec<Child<'a>>,
        stack: &mut Vec<Cursor<'a>>,
    ) {
        // Take one more than the limit, so that the caller notices the truncation.
        for Child { element, live } in children.into_iter().take(MAX_ANSWERS + 1) {
            let node = self.child_node(cursor, &element);
            let live = live.or_else(|| cursor.live_child(&element));
            let field_type = cursor.field_type.and_then(|parent| parent.child(&element));

            let mut elements = Vec::with_capacity(cursor.elements.capacity());
            elements.extend_from_slice(&cursor.elements);
            elements.push(element);

            stack.push(Cursor {
                elements,
                next_segment: cursor.next_segment + 1,
                node,
                live,
                field_type,
                hints: cursor.hints.clone(),
            });
        }
    }

    fn child_node(&self, cursor: &Cursor<'_>, element: &Element) -> Option<NodeId> {
        self.tree.child(cursor.node?, element)
    }

    fn children_in_entries(&self, cursor: &Cursor<'_>) -> impl Iterator<Item = &Element> {
        cursor.node.into_iter().flat_map(|node| self.tree.node(node).children.keys())
    }

    /// Finds out how a list's items are identified, from the schema or else from the entries.
    fn list_kind(&self, cursor: &Cursor<'_>) -> ListKind {
        match cursor.structure() {
            Some(Structure::Associative(_)) => return ListKind::Keys,
            Some(Structure::Set) => return ListKind::Values,
            Some(Structure::Atomic | Structure::Granular) | None => {}
        }

        let in_entries = self.children_in_entries(cursor).find_map(|element| match element {
            Element::Key(_) => Some(ListKind::Keys),
            Element::Value(_) => Some(ListKind::Values),
            Element::Field(_) | Element::Index(_) => None,
        });
        in_entries.unwrap_or(ListKind::Positions)
    }

    /// Returns the names of a list's key fields, from the schema or else from the entries.
    fn key_names(&self, cursor: &Cursor<'_>) -> Vec<Box<str>> {
        if let Some(Structure::Associative(names)) = cursor.structure() {
            return names.iter().map(|name| (*name).into()).collect();
        }

        let in_entries = self.children_in_entries(cursor).find_map(|element| match element {
            Element::Key(key) => Some(key.fields().map(|(name, _)| name.into()).collect()),
            Element::Field(_) | Element::Value(_) | Element::Index(_) => None,
        });
        in_entries.unwrap_or_default()
    }

    /// Returns the element by which `managedFields` refers to a live item.
    fn identify_item(&self, cursor: &Cursor<'_>, kind: ListKind, item: &Value) -> Option<Element> {
        match kind {
            ListKind::Keys => {
                let names = self.key_names(cursor);
                key_of(item, names.iter().map(AsRef::as_ref)).map(Element::Key)
            }
            ListKind::Values => Literal::scalar(item).map(Element::Value),
            ListKind::Positions => None,
        }
    }
}

/// What identifies the items of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ListKind {
    Keys,
    Values,
    Positions,
}
