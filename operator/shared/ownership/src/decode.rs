//! Decodes `managedFields` entry by entry, with a limit on every size.
//!
//! One serde visitor handles typed entries, JSON values and JSON bytes. It never returns an error
//! of its own, so a bad entry does not prevent decoding the others. Values that are too deep are
//! skipped as ignored values, which serde_json does without recursion.

use std::{borrow::Cow, fmt};

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry, jiff::Timestamp};
use serde::{
    Deserializer,
    de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor},
};
use serde_json::Value;

use crate::{Element, Identity, Operation, Problem, ReadError, Undecodable, element::ParsedKey};

/// Size limit of the JSON text, in bytes. The API server rejects requests over 3 MiB, and etcd by
/// default over 1.5 MiB.
pub const MAX_JSON_BYTES: usize = 4 * 1024 * 1024;

/// Nesting limit of `fieldsV1`. It is several times the depth of a pod template, and below
/// serde_json's limit of 128, which also counts the list and the entry.
pub const MAX_DEPTH: usize = 100;

/// Limit on the path elements of one object.
pub const MAX_ELEMENTS: usize = 200_000;

/// Limit on the entries of one object. The API server keeps ten for updates, plus one per applier.
pub const MAX_ENTRIES: usize = 1_000;

/// A node of an entry's tree. Nodes are stored in source order, so parents precede their children.
#[derive(Debug)]
pub(crate) struct FlatNode {
    pub(crate) element: Element,
    /// The parent's index, or `None` for a top-level field.
    pub(crate) parent: Option<usize>,
    /// Whether the entry owns the node itself, and not only some of its descendants.
    pub(crate) is_member: bool,
}

#[derive(Debug)]
pub(crate) struct DecodedEntry {
    pub(crate) identity: Identity,
    pub(crate) api_version: String,
    pub(crate) time: Option<Timestamp>,
    pub(crate) nodes: Vec<FlatNode>,
}

/// The result of decoding. Each entry is either decoded or undecodable.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    pub(crate) decoded: Vec<DecodedEntry>,
    pub(crate) undecodable: Vec<Undecodable>,
    /// The length of the list, including the entries beyond [`MAX_ENTRIES`].
    pub(crate) total: usize,
}

impl Entries {
    pub(crate) fn from_typed(typed: &[ManagedFieldsEntry]) -> Self {
        let mut entries = Self { total: typed.len(), ..Self::default() };
        for entry in typed.iter().take(MAX_ENTRIES) {
            entries.add(RawEntry::from_typed(entry));
        }

        entries.report_ignored();
        entries
    }

    pub(crate) fn from_value(value: &Value) -> Result<Self, ReadError> {
        Self::from_deserializer(value).map_err(read_error)
    }

    pub(crate) fn from_json(json: &[u8]) -> Result<Self, ReadError> {
        if json.len() > MAX_JSON_BYTES {
            return Err(ReadError::TooLarge { bytes: json.len(), limit: MAX_JSON_BYTES });
        }

        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let entries = Self::from_deserializer(&mut deserializer).map_err(read_error)?;
        deserializer.end().map_err(ReadError::Json)?;
        Ok(entries)
    }

    pub(crate) fn from_deserializer<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Self, D::Error> {
        let mut entries = Self::default();
        deserializer.deserialize_any(ListVisitor { entries: &mut entries })?;

        entries.report_ignored();
        Ok(entries)
    }

    fn add(&mut self, raw: RawEntry) {
        match raw.validate() {
            Ok(entry) => self.decoded.push(entry),
            Err(undecodable) => self.undecodable.push(undecodable),
        }
    }

    fn report_ignored(&mut self) {
        if self.total > MAX_ENTRIES {
            let ignored = self.total - MAX_ENTRIES;
            self.undecodable.push(Undecodable::new(Problem::TooManyEntries { ignored }));
        }
    }
}

fn read_error(error: serde_json::Error) -> ReadError {
    // The visitors accept any value inside the list, so only the outermost type can be wrong.
    if error.is_data() { ReadError::NotAList } else { ReadError::Json(error) }
}

/// A field of an entry that should be a string.
#[derive(Debug, Default)]
enum Text {
    #[default]
    Missing,
    Present(String),
    WrongType,
}

impl Text {
    fn from_typed(text: Option<&str>) -> Self {
        match text {
            Some(text) => Self::Present(text.to_owned()),
            None => Self::Missing,
        }
    }

    fn into_string(self) -> String {
        match self {
            Self::Present(text) => text,
            Self::Missing | Self::WrongType => String::new(),
        }
    }
}

/// An entry as it was read, before it is validated.
#[derive(Debug, Default)]
struct RawEntry {
    manager: Text,
    operation: Text,
    subresource: Text,
    api_version: Text,
    fields_type: Text,
    time: Option<Timestamp>,
    fields: FlatTree,
    not_an_object: bool,
}

impl RawEntry {
    fn from_typed(entry: &ManagedFieldsEntry) -> Self {
        let mut fields = FlatTree::default();
        if let Some(fields_v1) = &entry.fields_v1 {
            // This cannot fail: a `Value` is well-formed, and the visitor returns no errors.
            let _: Result<bool, _> = NodeSeed::root(&mut fields).deserialize(&fields_v1.0);
        }

        Self {
            manager: Text::from_typed(entry.manager.as_deref()),
            operation: Text::from_typed(entry.operation.as_deref()),
            subresource: Text::from_typed(entry.subresource.as_deref()),
            api_version: Text::from_typed(entry.api_version.as_deref()),
            fields_type: Text::from_typed(entry.fields_type.as_deref()),
            time: entry.time.as_ref().map(|time| time.0),
            fields,
            not_an_object: false,
        }
    }

    fn validate(self) -> Result<DecodedEntry, Undecodable> {
        let problem = self.problem();
        let operation_text = self.operation.into_string();
        let manager = self.manager.into_string();
        let subresource = self.subresource.into_string();
        let api_version = self.api_version.into_string();

        match (problem, operation_text.parse::<Operation>()) {
            (None, Ok(operation)) => Ok(DecodedEntry {
                identity: Identity::new(&manager, operation, &subresource, &api_version),
                api_version,
                time: self.time,
                nodes: self.fields.nodes,
            }),
            (problem, _) => Err(Undecodable {
                manager,
                subresource,
                problem: problem.unwrap_or_else(|| Problem::operation(&operation_text)),
                operation: operation_text,
            }),
        }
    }

    fn problem(&self) -> Option<Problem> {
        if self.not_an_object {
            return Some(Problem::NotAnObject { what: "the entry" });
        }

        let texts = [
            ("manager", &self.manager),
            ("operation", &self.operation),
            ("subresource", &self.subresource),
            ("apiVersion", &self.api_version),
            ("fieldsType", &self.fields_type),
        ];
        if let Some((field, _)) = texts.iter().find(|(_, text)| matches!(text, Text::WrongType)) {
            return Some(Problem::NotText { field });
        }

        if let Text::Present(operation) = &self.operation
            && operation.parse::<Operation>().is_err()
        {
            return Some(Problem::operation(operation));
        }
        match &self.fields_type {
            Text::Present(fields_type) if fields_type == "FieldsV1" => {}
            Text::Present(other) => return Some(Problem::fields_type(other)),
            Text::Missing | Text::WrongType => return Some(Problem::NoFieldsType),
        }

        self.fields.problem.clone()
    }
}

/// The flattened tree of one entry.
#[derive(Debug, Default)]
struct FlatTree {
    nodes: Vec<FlatNode>,
    problem: Option<Problem>,
}

impl FlatTree {
    /// Records the first problem and discards the nodes, since a partial tree would give wrong
    /// answers.
    fn fail(&mut self, problem: Problem) {
        self.nodes = Vec::new();
        self.problem.get_or_insert(problem);
    }
}

/// Implements the visitor methods for booleans and numbers, which all return `$answer`.
macro_rules! visit_booleans_and_numbers {
    ($self:ident => $answer:expr) => {
        fn visit_bool<E>($self, _: bool) -> Result<Self::Value, E> {
            Ok($answer)
        }

        fn visit_i64<E>($self, _: i64) -> Result<Self::Value, E> {
            Ok($answer)
        }

        fn visit_u64<E>($self, _: u64) -> Result<Self::Value, E> {
            Ok($answer)
        }

        fn visit_f64<E>($self, _: f64) -> Result<Self::Value, E> {
            Ok($answer)
        }
    };
}

/// Reads the list of entries. Null counts as an empty list.
struct ListVisitor<'a> {
    entries: &'a mut Entries,
}

impl<'de> Visitor<'de> for ListVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of managedFields entries")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while self.entries.total < MAX_ENTRIES {
            let Some(entry) = list.next_element_seed(EntrySeed)? else { return Ok(()) };
            self.entries.total += 1;
            self.entries.add(entry);
        }

        // Entries beyond the limit are only counted.
        while list.next_element::<IgnoredAny>()?.is_some() {
            self.entries.total += 1;
        }
        Ok(())
    }
}

/// Accepts any value. One that is not an object becomes an undecodable entry.
struct EntrySeed;

impl<'de> DeserializeSeed<'de> for EntrySeed {
    type Value = RawEntry;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<RawEntry, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl EntrySeed {
    fn not_an_object() -> RawEntry {
        RawEntry { not_an_object: true, ..RawEntry::default() }
    }
}

impl<'de> Visitor<'de> for EntrySeed {
    type Value = RawEntry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a managedFields entry")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<RawEntry, A::Error> {
        let mut entry = RawEntry::default();
        while let Some(name) = map.next_key::<Cow<'de, str>>()? {
            match name.as_ref() {
                "manager" => entry.manager = map.next_value_seed(TextSeed)?,
                "operation" => entry.operation = map.next_value_seed(TextSeed)?,
                "subresource" => entry.subresource = map.next_value_seed(TextSeed)?,
                "apiVersion" => entry.api_version = map.next_value_seed(TextSeed)?,
                "fieldsType" => entry.fields_type = map.next_value_seed(TextSeed)?,
                // An invalid time counts as unknown. The fields are still usable.
                "time" => {
                    let time = map.next_value_seed(TextSeed)?.into_string();
                    entry.time = time.parse().ok();
                }
                "fieldsV1" => {
                    // A repeated `fieldsV1` replaces the first, as in other JSON parsers.
                    entry.fields = FlatTree::default();
                    map.next_value_seed(NodeSeed::root(&mut entry.fields))?;
                }
                _ => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(entry)
    }

    fn visit_unit<E>(self) -> Result<RawEntry, E> {
        Ok(Self::not_an_object())
    }

    visit_booleans_and_numbers!(self => Self::not_an_object());

    fn visit_str<E>(self, _: &str) -> Result<RawEntry, E> {
        Ok(Self::not_an_object())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<RawEntry, A::Error> {
        skip_list(list)?;
        Ok(Self::not_an_object())
    }
}

fn skip_list<'de, A: SeqAccess<'de>>(mut list: A) -> Result<(), A::Error> {
    while list.next_element::<IgnoredAny>()?.is_some() {}
    Ok(())
}

fn skip_map<'de, A: MapAccess<'de>>(mut map: A) -> Result<(), A::Error> {
    while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
    Ok(())
}

/// Reads a string, and records any other type as `Text::WrongType`.
struct TextSeed;

impl<'de> DeserializeSeed<'de> for TextSeed {
    type Value = Text;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Text, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for TextSeed {
    type Value = Text;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text")
    }

    fn visit_str<E>(self, text: &str) -> Result<Text, E> {
        Ok(Text::Present(text.to_owned()))
    }

    fn visit_unit<E>(self) -> Result<Text, E> {
        Ok(Text::Missing)
    }

    visit_booleans_and_numbers!(self => Text::WrongType);

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Text, A::Error> {
        skip_list(list)?;
        Ok(Text::WrongType)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Text, A::Error> {
        skip_map(map)?;
        Ok(Text::WrongType)
    }
}

/// Reads a node and its descendants. Returns whether the node itself is in the field set.
struct NodeSeed<'a> {
    tree: &'a mut FlatTree,
    parent: Option<usize>,
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for NodeSeed<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        if self.tree.problem.is_none() && self.depth > MAX_DEPTH {
            self.tree.fail(Problem::TooDeep);
        }
        if self.tree.problem.is_some() {
            return deserializer.deserialize_ignored_any(IgnoredAny).map(|_| false);
        }

        deserializer.deserialize_any(self)
    }
}

impl<'a> NodeSeed<'a> {
    fn root(tree: &'a mut FlatTree) -> Self {
        Self { tree, parent: None, depth: 0 }
    }

    /// Adds a child for `element`, and reads the map's next value into it.
    fn read_child<'de, A: MapAccess<'de>>(
        &mut self,
        element: Element,
        map: &mut A,
    ) -> Result<(), A::Error> {
        let index = self.tree.nodes.len();
        self.tree.nodes.push(FlatNode { element, parent: self.parent, is_member: false });

        let seed = NodeSeed { tree: &mut *self.tree, parent: Some(index), depth: self.depth + 1 };
        let is_member = map.next_value_seed(seed)?;

        // The node was discarded if a descendant had a problem.
        if let Some(node) = self.tree.nodes.get_mut(index) {
            node.is_member = is_member;
        }
        Ok(())
    }

    fn not_an_object(self) -> bool {
        let what = if self.depth == 0 { "fieldsV1" } else { "a value in fieldsV1" };
        self.tree.fail(Problem::NotAnObject { what });
        false
    }
}

impl<'de> Visitor<'de> for NodeSeed<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of fieldsV1")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<bool, A::Error> {
        let mut has_dot = false;
        let mut has_children = false;
        while let Some(key) = map.next_key_seed(KeySeed)? {
            match key {
                _ if self.tree.problem.is_some() => {}
                Ok(ParsedKey::Child(_)) if self.tree.nodes.len() >= MAX_ELEMENTS => {
                    self.tree.fail(Problem::TooManyElements);
                }
                Ok(ParsedKey::Child(element)) => {
                    has_children = true;
                    self.read_child(element, &mut map)?;
                    continue;
                }
                Ok(ParsedKey::Member) => has_dot = true,
                Ok(ParsedKey::Unknown) => {}
                Err(problem) => self.tree.fail(problem),
            }
            map.next_value::<IgnoredAny>()?;
        }

        // The format omits the `.` of a leaf.
        Ok(has_dot || !has_children)
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        Ok(true)
    }

    visit_booleans_and_numbers!(self => self.not_an_object());

    fn visit_str<E>(self, _: &str) -> Result<bool, E> {
        Ok(self.not_an_object())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<bool, A::Error> {
        skip_list(list)?;
        Ok(self.not_an_object())
    }
}

/// Reads a key of `fieldsV1`.
struct KeySeed;

impl<'de> DeserializeSeed<'de> for KeySeed {
    type Value = Result<ParsedKey, Problem>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for KeySeed {
    type Value = Result<ParsedKey, Problem>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a path element")
    }

    fn visit_str<E>(self, key: &str) -> Result<Self::Value, E> {
        Ok(ParsedKey::parse(key))
    }
}
