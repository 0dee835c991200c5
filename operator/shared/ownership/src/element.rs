//! Path elements, which are the keys in `fieldsV1`.

use serde_json::Value;

use crate::{Literal, MAX_KEY_BYTES, Problem};

/// One step of a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Element {
    /// `f:NAME`: a field or map key. It may be empty or contain dots and slashes.
    Field(Box<str>),
    /// `k:{…}`: an item of an associative list.
    Key(Key),
    /// `v:…`: a member of a set.
    Value(Literal),
    /// `i:N`: an index into a list.
    Index(i64),
}

impl Element {
    /// Creates a field or map key.
    pub fn field(name: &str) -> Self {
        Self::Field(name.into())
    }

    /// Creates an item of an associative list that has one key field.
    pub fn item(name: &str, value: impl Into<Literal>) -> Self {
        Self::Key(Key::new([(name.into(), value.into())]))
    }
}

/// The key fields of a list item, sorted by name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(Box<[(Box<str>, Literal)]>);

impl Key {
    /// Creates a key. If a field name is repeated, the first wins.
    pub fn new(fields: impl IntoIterator<Item = (Box<str>, Literal)>) -> Self {
        let mut fields: Vec<_> = fields.into_iter().collect();
        fields.sort_by(|(left, _), (right, _)| left.cmp(right));
        fields.dedup_by(|(later, _), (first, _)| later == first);
        Self(fields.into())
    }

    /// The fields, sorted by name.
    pub fn fields(&self) -> impl ExactSizeIterator<Item = (&str, &Literal)> {
        self.0.iter().map(|(name, value)| (name.as_ref(), value))
    }

    /// The value of one field.
    pub fn get(&self, name: &str) -> Option<&Literal> {
        self.fields().find(|(field, _)| *field == name).map(|(_, value)| value)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether `other` has all of these fields with the same values.
    pub fn is_part_of(&self, other: &Self) -> bool {
        self.fields().all(|(name, value)| other.get(name) == Some(value))
    }
}

/// A parsed key of `fieldsV1`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParsedKey {
    /// `.`: the enclosing node is itself in the field set.
    Member,
    /// A key with the prefix `f:`, `k:`, `v:` or `i:`.
    Child(Element),
    /// An unknown prefix, perhaps from a later version of the format. Its subtree is skipped.
    Unknown,
}

impl ParsedKey {
    pub(crate) fn parse(key: &str) -> Result<Self, Problem> {
        if key == "." {
            return Ok(Self::Member);
        }
        if key.len() > MAX_KEY_BYTES {
            return Err(Problem::LongKey { bytes: key.len() });
        }
        let prefix = match key.as_bytes() {
            [prefix, b':', ..] => *prefix,
            [] | [_] => return Err(Problem::ShortKey { key: key.to_owned() }),
            _ => return Err(Problem::missing_colon(key)),
        };

        // The prefix and its colon are one byte each.
        let rest = &key[2..];
        let element = match prefix {
            b'f' => Element::field(rest),
            b'k' => Element::Key(parse_key_fields(rest).ok_or_else(|| Problem::bad_json(key))?),
            b'v' => Element::Value(Literal::from_json(rest).ok_or_else(|| Problem::bad_json(key))?),
            b'i' => Element::Index(rest.parse().map_err(|_| Problem::bad_index(key))?),
            _ => return Ok(Self::Unknown),
        };
        Ok(Self::Child(element))
    }
}

fn parse_key_fields(json: &str) -> Option<Key> {
    match serde_json::from_str(json).ok()? {
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(name, value)| (name.as_str().into(), Literal::from_value(value)));
            Some(Key::new(fields))
        }
        // The API server's decoder reads `null` as a key without fields.
        Value::Null => Some(Key::new([])),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::a_field("f:image", Element::field("image"))]
    #[case::an_empty_name("f:", Element::field(""))]
    #[case::dots_and_slashes("f:a.b/c:d e", Element::field("a.b/c:d e"))]
    #[case::an_item(r#"k:{"name":"app"}"#, Element::item("name", "app"))]
    #[case::a_number_as_key(r#"k:{"port": 80.0}"#, Element::item("port", 80))]
    #[case::a_member_of_a_set("v: \"x\"", Element::Value("x".into()))]
    #[case::a_position("i:7", Element::Index(7))]
    fn key_with_a_known_prefix_gives_an_element(#[case] key: &str, #[case] element: Element) {
        assert_eq!(ParsedKey::parse(key), Ok(ParsedKey::Child(element)));
    }

    #[rstest]
    #[case::dot(".", Ok(ParsedKey::Member))]
    #[case::later_version("r:future", Ok(ParsedKey::Unknown))]
    #[case::empty("", Err(Problem::ShortKey { key: String::new() }))]
    #[case::one_byte("f", Err(Problem::ShortKey { key: "f".into() }))]
    #[case::no_colon("spec", Err(Problem::missing_colon("spec")))]
    #[case::no_colon_after_two_bytes("é:", Err(Problem::missing_colon("é:")))]
    #[case::trailing_bytes(r#"k:{"a":1}x"#, Err(Problem::bad_json(r#"k:{"a":1}x"#)))]
    #[case::key_not_an_object("k:3", Err(Problem::bad_json("k:3")))]
    #[case::bad_value("v:x", Err(Problem::bad_json("v:x")))]
    #[case::no_number("i:x", Err(Problem::bad_index("i:x")))]
    fn other_key_gives_a_marker_or_a_problem(
        #[case] key: &str,
        #[case] expected: Result<ParsedKey, Problem>,
    ) {
        assert_eq!(ParsedKey::parse(key), expected);
    }

    #[test]
    fn a_key_is_part_of_one_with_more_fields() {
        let tcp = Key::new([("protocol".into(), "TCP".into()), ("port".into(), 53.into())]);
        let port = Key::new([("port".into(), 53.into())]);
        assert!(port.is_part_of(&tcp));
        assert!(!tcp.is_part_of(&port));
        assert!(!Key::new([("port".into(), "53".into())]).is_part_of(&tcp));
    }
}
