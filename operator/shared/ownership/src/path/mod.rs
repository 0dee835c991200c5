//! Field paths, and queries that may match several.

mod parse;
mod print;

use std::{fmt, str::FromStr};

use serde_json::{Map, Value};

pub use self::parse::{MAX_PATH_BYTES, MAX_SEGMENTS, PathError, PathProblem};
pub(crate) use self::print::needs_no_quotes;
use crate::{Element, Literal, element::Key, schema};

/// The path of one field.
///
/// Displays as in the API server's conflict messages, except that ambiguous names are quoted:
/// `.metadata.annotations['example.com/x']`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FieldPath(Vec<Element>);

impl FieldPath {
    /// The path of the object itself.
    pub fn root() -> Self {
        Self::default()
    }

    /// Creates a path from its elements.
    pub fn new(elements: Vec<Element>) -> Self {
        Self(elements)
    }

    /// Creates a path from field names.
    pub fn of_fields<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self(names.into_iter().map(Element::field).collect())
    }

    /// The path of a container's image in a pod template. `list` is `containers`, `initContainers`
    /// or `ephemeralContainers`.
    pub fn image(list: &str, container: &str) -> Self {
        Self::container(list, container).join(Element::field("image"))
    }

    /// The path of a container in a pod template.
    pub fn container(list: &str, container: &str) -> Self {
        Self::of_fields(["spec", "template", "spec", list]).join(Element::item("name", container))
    }

    /// Appends an element.
    #[must_use]
    pub fn join(mut self, element: Element) -> Self {
        self.0.push(element);
        self
    }

    /// The elements, starting at the object's root.
    pub fn elements(&self) -> &[Element] {
        &self.0
    }

    /// Formats the path exactly as the API server does in a conflict, without quoting names. Use it
    /// only for comparison: `.a.b` could be two fields, or one with a dot in its name.
    pub fn api_spelling(&self) -> String {
        let mut spelling = String::new();
        // Writing to a String cannot fail.
        let _ =
            self.0.iter().try_for_each(|element| print::write_api_element(&mut spelling, element));
        spelling
    }

    /// The value at this path in a live object.
    pub fn value_in<'v>(&self, object: &'v Value) -> Option<&'v Value> {
        self.0.iter().try_fold(object, child_value)
    }
}

/// Returns the field or item of `value` that `element` names.
pub(crate) fn child_value<'v>(value: &'v Value, element: &Element) -> Option<&'v Value> {
    match element {
        Element::Field(name) => value.as_object()?.get(name.as_ref()),
        Element::Key(key) => value.as_array()?.iter().find(|item| has_key(item, key)),
        Element::Value(literal) => {
            value.as_array()?.iter().find(|item| Literal::scalar(item).as_ref() == Some(literal))
        }
        Element::Index(index) => value.as_array()?.get(usize::try_from(*index).ok()?),
    }
}

/// Whether a list item matches this key. A missing key field matches its default, since a manifest
/// may omit it (`protocol: TCP`).
pub(crate) fn has_key(item: &Value, key: &Key) -> bool {
    let Some(item) = item.as_object() else { return false };

    let is_match = key.fields().all(|(name, value)| key_field(item, name).as_ref() == Some(value));
    // Defaults alone do not identify an item.
    is_match && (key.is_empty() || key.fields().any(|(name, _)| item.contains_key(name)))
}

/// Returns the key of a live item. A missing key field gets its default, or is omitted.
pub(crate) fn key_of<'n>(item: &Value, names: impl Iterator<Item = &'n str>) -> Option<Key> {
    let item = item.as_object()?;
    let fields = names.filter_map(|name| Some((name.into(), key_field(item, name)?)));

    let key = Key::new(fields);
    if key.is_empty() { None } else { Some(key) }
}

/// Returns the value of one of an item's key fields, or its default if the item omits it.
fn key_field(item: &Map<String, Value>, name: &str) -> Option<Literal> {
    match item.get(name) {
        Some(value) => Literal::scalar(value),
        None => schema::default_of_key(name).map(Literal::from),
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|element| print::write_element(f, element))
    }
}

/// One step of a [`Query`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Segment {
    /// One element. A key may give only some of the key fields.
    One(Element),
    /// `[*]`: all children.
    All,
}

/// A path as a user types it, which may match several fields.
///
/// Examples: `a.b`, `.a.b`, `{.a.b}`, `a['k/x.y']`, `a.k/x\.y`, `list[name=app]`,
/// `list[a=1,b="2"]`, `set[="v"]`, `list[0]`, `list[*]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query(Vec<Segment>);

impl Query {
    /// The segments, starting at the object's root. Never empty.
    pub fn segments(&self) -> &[Segment] {
        &self.0
    }
}

impl From<&FieldPath> for Query {
    fn from(path: &FieldPath) -> Self {
        Self(path.0.iter().cloned().map(Segment::One).collect())
    }
}

impl FromStr for Query {
    type Err = PathError;

    /// # Errors
    ///
    /// Returns the position and cause of the syntax error.
    fn from_str(text: &str) -> Result<Self, PathError> {
        parse::query(text).map(Self)
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|segment| match segment {
            Segment::One(element) => print::write_element(f, element),
            Segment::All => f.write_str("[*]"),
        })
    }
}
