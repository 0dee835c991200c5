//! A document as libyaml parses it, with aliases expanded and scalars typed. Helm's parser is a
//! port of libyaml.
//!
//! `serde_yaml::Value` would not work here: it rejects repeated keys, which Helm accepts.

use std::{
    fmt,
    hash::{DefaultHasher, Hash, Hasher as _},
};

use belay_connect::dialect::{Preserve, to_standard_yaml};
use belay_ownership::{Element, FieldPath};
use serde::de::{
    Deserialize, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess as _, Visitor,
};

/// The length of an escape such as `\u00e4`.
const ESCAPE_LENGTH: usize = 6;

#[derive(Debug, PartialEq)]
pub(super) enum TypedNode {
    /// A hash of the type and value, so that aliases of a long string use no extra memory.
    Scalar(u64),
    Sequence(Vec<Self>),
    /// The key and the value of each entry, in the order in which they are written.
    Mapping(Vec<(Self, Self)>),
    /// A node with a YAML tag such as `!custom`.
    Tagged(String, Box<Self>),
}

impl TypedNode {
    /// Parses the first document in `text`. If libyaml rejects it, tries again with the text
    /// converted to standard YAML.
    pub(super) fn parse(text: &str) -> Result<Self, serde_yaml::Error> {
        // In concatenated files, a byte order mark may follow a separator.
        let text = text.trim_start_matches(['\r', '\n']).strip_prefix('\u{feff}').unwrap_or(text);
        Self::first_document(text).or_else(|_| {
            Self::first_document(&to_standard_yaml(&join_surrogates(text), Preserve::Spans))
        })
    }

    fn first_document(text: &str) -> Result<Self, serde_yaml::Error> {
        match serde_yaml::Deserializer::from_str(text).next() {
            Some(document) => Self::deserialize(document),
            None => Ok(Self::null()),
        }
    }

    fn null() -> Self {
        Self::scalar(())
    }

    pub(super) fn scalar<T: Hash>(value: T) -> Self {
        let mut hasher = DefaultHasher::new();
        (std::any::type_name::<T>(), value).hash(&mut hasher);
        Self::Scalar(hasher.finish())
    }

    /// Removes all entries at a path, and returns their values. Returns `None` if the mapping that
    /// would hold them does not exist.
    pub(super) fn take(&mut self, path: &FieldPath) -> Option<Vec<Self>> {
        let (Element::Field(name), parents) = path.elements().split_last()? else { return None };
        let map = parents.iter().try_fold(self, |node, element| match element {
            Element::Field(name) => node.value_of(name),
            Element::Index(index) => node.item(usize::try_from(*index).ok()?),
            Element::Key(_) | Element::Value(_) => None,
        })?;

        let Self::Mapping(entries) = map.untagged() else { return None };
        let removed = entries.extract_if(.., |(key, _)| key.is_key(name));
        Some(removed.map(|(_, value)| value).collect())
    }

    /// Whether this key is `name`. A key such as a port may be written as a number.
    fn is_key(&self, name: &str) -> bool {
        *self == Self::scalar(name)
            || name.parse().is_ok_and(|number: u64| *self == Self::scalar(number))
    }

    /// Looks up a key. If it is repeated, the last entry wins.
    fn value_of(&mut self, name: &str) -> Option<&mut Self> {
        let Self::Mapping(entries) = self.untagged() else { return None };
        entries.iter_mut().rfind(|(key, _)| key.is_key(name)).map(|(_, value)| value)
    }

    fn item(&mut self, index: usize) -> Option<&mut Self> {
        let Self::Sequence(items) = self.untagged() else { return None };
        items.get_mut(index)
    }

    fn untagged(&mut self) -> &mut Self {
        if let Self::Tagged(_, node) = self { node } else { self }
    }
}

/// Rewrites each pair of escapes such as `\ud83d\ude80` as the one escape `\U0001f680`. JSON has
/// only the first form for such a character, and libyaml reads only the second.
fn join_surrogates(text: &str) -> String {
    let mut joined = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find("\\u") {
        let (before, escape) = rest.split_at(start);
        joined.push_str(before);

        let (replacement, length) = match decode_pair(escape) {
            Some(character) => (format!("\\U{:08x}", u32::from(character)), 2 * ESCAPE_LENGTH),
            None => ("\\".to_owned(), 1),
        };
        joined.push_str(&replacement);
        rest = &escape[length..];
    }
    joined + rest
}

/// The character for which the two escapes at the start of `text` stand together.
fn decode_pair(text: &str) -> Option<char> {
    let unit = |start: usize| {
        let digits = text.get(start..start + ESCAPE_LENGTH)?.strip_prefix("\\u")?;
        u16::from_str_radix(digits, 16).ok()
    };
    let character = char::decode_utf16([unit(0)?, unit(ESCAPE_LENGTH)?]).next()?.ok()?;
    (character.len_utf16() == 2).then_some(character)
}

impl<'de> Deserialize<'de> for TypedNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

macro_rules! visit_scalars {
    ($($visit:ident($kind:ty)),+) => {
        $(fn $visit<E>(self, value: $kind) -> Result<TypedNode, E> {
            Ok(TypedNode::scalar(value))
        })+
    };
}

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = TypedNode;

    visit_scalars!(visit_bool(bool), visit_str(&str));
    visit_scalars!(visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128));

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any YAML value")
    }

    fn visit_f64<E>(self, value: f64) -> Result<TypedNode, E> {
        // A float cannot be hashed, but its bytes can.
        Ok(TypedNode::scalar(value.to_le_bytes()))
    }

    fn visit_unit<E>(self) -> Result<TypedNode, E> {
        Ok(TypedNode::null())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<TypedNode, A::Error> {
        let items = std::iter::from_fn(|| items.next_element().transpose());
        items.collect::<Result<_, _>>().map(TypedNode::Sequence)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<TypedNode, A::Error> {
        let entries = std::iter::from_fn(|| entries.next_entry().transpose());
        entries.collect::<Result<_, _>>().map(TypedNode::Mapping)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<TypedNode, A::Error> {
        let (tag, value) = tagged.variant::<String>()?;
        let value = value.newtype_variant()?;
        // The non-specific tag `!` only marks a scalar as a string.
        Ok(if tag == "!" { value } else { TypedNode::Tagged(tag, Box::new(value)) })
    }
}
