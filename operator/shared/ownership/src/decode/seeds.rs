//! Reads one entry with serde, and accepts any JSON while doing so.
//!
//! An error would end the whole list, so these visitors record a problem in the entry and read on.
//! They skip values that are too deep as ignored values, which serde_json does without recursion.

use std::{borrow::Cow, fmt};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde::{
    Deserializer,
    de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor},
};

use super::entry::{FlatNode, FlatTree, RawEntry, TextField};
use crate::{Element, MAX_DEPTH, MAX_ELEMENTS, Problem, element::ParsedKey};

/// Reads an entry that k8s-openapi has already parsed, except for its `fieldsV1`.
pub(super) fn read_typed(entry: &ManagedFieldsEntry) -> RawEntry {
    let mut fields = FlatTree::default();
    if let Some(fields_v1) = &entry.fields_v1 {
        // This cannot fail: a `Value` is well-formed, and the visitor returns no errors.
        let _: Result<Membership, _> = NodeSeed::root(&mut fields).deserialize(&fields_v1.0);
    }

    RawEntry::from_typed(entry, fields)
}

/// Implements the visitor methods for booleans and numbers, which all return `$result`.
macro_rules! visit_booleans_and_numbers {
    ($self:ident => $result:expr) => {
        fn visit_bool<E>($self, _: bool) -> Result<Self::Value, E> {
            Ok($result)
        }

        fn visit_i64<E>($self, _: i64) -> Result<Self::Value, E> {
            Ok($result)
        }

        fn visit_u64<E>($self, _: u64) -> Result<Self::Value, E> {
            Ok($result)
        }

        fn visit_f64<E>($self, _: f64) -> Result<Self::Value, E> {
            Ok($result)
        }
    };
}

/// Accepts any value. One that is not an object becomes an undecodable entry.
pub(super) struct EntrySeed;

impl<'de> DeserializeSeed<'de> for EntrySeed {
    type Value = RawEntry;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<RawEntry, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl EntrySeed {
    fn not_an_object() -> RawEntry {
        RawEntry { is_not_an_object: true, ..RawEntry::default() }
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

/// Reads a string, and records any other type as `TextField::WrongType`.
struct TextSeed;

impl<'de> DeserializeSeed<'de> for TextSeed {
    type Value = TextField;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<TextField, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for TextSeed {
    type Value = TextField;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text")
    }

    fn visit_str<E>(self, text: &str) -> Result<TextField, E> {
        Ok(TextField::Present(text.to_owned()))
    }

    fn visit_unit<E>(self) -> Result<TextField, E> {
        Ok(TextField::Missing)
    }

    visit_booleans_and_numbers!(self => TextField::WrongType);

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<TextField, A::Error> {
        skip_list(list)?;
        Ok(TextField::WrongType)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<TextField, A::Error> {
        skip_map(map)?;
        Ok(TextField::WrongType)
    }
}

/// Whether an entry owns a node itself, or only has it on the way to some of its descendants.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Membership {
    Member,
    NotMember,
}

/// Reads a node and its descendants. Returns whether the node itself is in the field set.
struct NodeSeed<'a> {
    tree: &'a mut FlatTree,
    parent: Option<usize>,
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for NodeSeed<'_> {
    type Value = Membership;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Membership, D::Error> {
        if self.tree.problem.is_none() && self.depth > MAX_DEPTH {
            self.tree.fail(Problem::TooDeep);
        }
        if self.tree.problem.is_some() {
            deserializer.deserialize_ignored_any(IgnoredAny)?;
            return Ok(Membership::NotMember);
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
        let membership = map.next_value_seed(seed)?;

        // The node was discarded if a descendant had a problem.
        if let Some(node) = self.tree.nodes.get_mut(index) {
            node.is_member = membership == Membership::Member;
        }
        Ok(())
    }

    /// Records that the node is not an object. It is then not in the field set.
    fn reject_non_object(self) -> Membership {
        let what = if self.depth == 0 { "fieldsV1" } else { "a value in fieldsV1" };
        self.tree.fail(Problem::NotAnObject { what });
        Membership::NotMember
    }
}

impl<'de> Visitor<'de> for NodeSeed<'_> {
    type Value = Membership;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of fieldsV1")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Membership, A::Error> {
        let mut has_dot = false;
        let mut has_children = false;
        while let Some(key) = map.next_key_seed(KeySeed)? {
            match key {
                // After a problem, the remaining keys are only skipped.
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

            // Only the value of a child is read.
            map.next_value::<IgnoredAny>()?;
        }

        // The key `.` says that the node itself is a member. The format omits it for a leaf.
        Ok(if has_dot || !has_children { Membership::Member } else { Membership::NotMember })
    }

    fn visit_unit<E>(self) -> Result<Membership, E> {
        // `null` counts as a leaf, like `{}`.
        Ok(Membership::Member)
    }

    visit_booleans_and_numbers!(self => self.reject_non_object());

    fn visit_str<E>(self, _: &str) -> Result<Membership, E> {
        Ok(self.reject_non_object())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Membership, A::Error> {
        skip_list(list)?;
        Ok(self.reject_non_object())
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
