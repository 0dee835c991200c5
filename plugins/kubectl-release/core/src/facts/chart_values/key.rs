//! The keys of Helm values, such as `image.tag` or `workers[0].image`.

use std::{fmt, str::FromStr};

use belay_ownership::{Element, FieldPath, Query, Segment};
use serde_json::Value;

/// Helm prints a number from this size on with an exponent.
const EXPONENT_FROM: f64 = 1e6;

/// The path of a value. The default is the root of all values.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(FieldPath);

#[derive(Debug, thiserror::Error)]
#[error("a key looks like image.tag or workers[0].image")]
pub struct InvalidKey;

impl Key {
    pub fn from_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self(FieldPath::of_fields(names))
    }

    pub fn path(&self) -> &FieldPath {
        &self.0
    }

    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Self(self.0.clone().join(Element::field(name)))
    }

    #[must_use]
    pub fn item(&self, index: usize) -> Self {
        Self(self.0.clone().join(Element::Index(index.try_into().unwrap_or(i64::MAX))))
    }

    #[must_use]
    pub fn parent(&self) -> Self {
        self.truncated(self.0.elements().len().saturating_sub(1))
    }

    /// The key that consists of the first `count` elements of this one.
    #[must_use]
    pub fn truncated(&self, count: usize) -> Self {
        Self(FieldPath::new(self.0.elements().iter().take(count).cloned().collect()))
    }

    /// The last name. For an item, that is the name of its list.
    pub fn name(&self) -> &str {
        let last = self.0.elements().iter().rev().find_map(|element| match element {
            Element::Field(name) => Some(&**name),
            _ => None,
        });
        last.unwrap_or_default()
    }

    /// The names of the mappings that lead to it, and then its own. A key in a list has none.
    pub fn names(&self) -> Option<Vec<&str>> {
        let names = self.0.elements().iter().map(|element| match element {
            Element::Field(name) => Some(&**name),
            _ => None,
        });
        names.collect()
    }

    /// The outermost list that the key is in.
    pub fn enclosing_list(&self) -> Option<Self> {
        let elements = self.0.elements();
        let index = elements.iter().position(|element| matches!(element, Element::Index(_)))?;
        Some(self.truncated(index))
    }

    /// Whether it is `other`, or lies below it.
    pub fn is_within(&self, other: &Self) -> bool {
        self.0.elements().starts_with(other.0.elements())
    }

    /// The global key that this one may be a copy of, such as `global.tag` for `api.global.tag`.
    pub fn as_global(&self) -> Option<Self> {
        let elements = self.0.elements();
        let start = elements.iter().position(|element| *element == Element::field("global"))?;
        Some(Self(FieldPath::new(elements[start..].to_vec())))
    }

    pub fn is_global(&self) -> bool {
        self.is_within(&Self::from_names(["global"]))
    }

    pub fn value_in<'v>(&self, values: &'v Value) -> Option<&'v Value> {
        self.0.value_in(values)
    }

    /// The value as a template prints it, or nothing if it is absent or is neither text nor number.
    /// Helm reads every number as a float, so an unquoted `1.10` prints as `1.1`.
    pub fn text_in(&self, values: &Value) -> String {
        match self.value_in(values) {
            Some(Value::String(text)) => text.clone(),
            Some(Value::Number(number)) => {
                let number = number.as_f64().unwrap_or_default();
                if number.abs() < EXPONENT_FROM {
                    number.to_string()
                } else {
                    // Go spells this differently (`1e+06`). Either way, the text does not equal a
                    // version that has the same digits.
                    format!("{number:e}")
                }
            }
            _ => String::new(),
        }
    }

    /// All keys below this one that hold neither a mapping nor a list.
    pub fn leaves(&self, values: &Value) -> Vec<Self> {
        let children: Vec<_> = match self.value_in(values) {
            Some(Value::Object(fields)) => fields.keys().map(|name| self.child(name)).collect(),
            Some(Value::Array(items)) => (0..items.len()).map(|index| self.item(index)).collect(),
            Some(_) => return vec![self.clone()],
            None => Vec::new(),
        };
        children.iter().flat_map(|child| child.leaves(values)).collect()
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.to_string().trim_start_matches('.'))
    }
}

impl FromStr for Key {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let query: Query = text.parse().map_err(|_| InvalidKey)?;
        let mut elements = Vec::new();
        for segment in query.segments() {
            let Segment::One(element @ (Element::Field(_) | Element::Index(_))) = segment else {
                return Err(InvalidKey);
            };
            elements.push(element.clone());
        }
        Ok(Self(FieldPath::new(elements)))
    }
}

/// Lays values over others as Helm does: mappings are merged, and anything else is replaced.
pub fn merge(below: &mut Value, above: &Value) {
    match (below, above) {
        (Value::Object(below), Value::Object(above)) => {
            for (name, value) in above {
                merge(below.entry(name).or_insert(Value::Null), value);
            }
        }
        (below, above) => below.clone_from(above),
    }
}
