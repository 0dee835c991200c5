//! Values inside a path: the key fields of list items, and set members.

use std::{cmp::Ordering, fmt};

use serde_json::Value;

/// A JSON value that can be compared, ordered and printed.
///
/// Numbers are compared by value (`3` equals `3.0`). A string never equals a number (`"80"` is not
/// `80`). The order of an object's keys does not matter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Literal {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A whole number.
    Integer(i64),
    /// Any other number.
    Float(Float),
    /// A string.
    Text(Box<str>),
    /// A list or an object, as compact JSON with sorted keys. Custom resources can have sets of
    /// atomic objects.
    Json(Box<str>),
}

/// A finite number that is not a [`Literal::Integer`].
#[derive(Debug, Clone, Copy)]
pub struct Float(f64);

impl Float {
    /// Returns the number.
    pub fn get(self) -> f64 {
        self.0
    }
}

impl PartialEq for Float {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Float {}

impl PartialOrd for Float {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Float {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl std::hash::Hash for Float {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.0.to_bits().hash(state);
    }
}

impl Literal {
    /// Converts a scalar. Returns `None` for a list or an object.
    pub fn scalar(value: &Value) -> Option<Self> {
        Some(match value {
            Value::Null => Self::Null,
            Value::Bool(flag) => Self::Bool(*flag),
            Value::Number(number) => Self::from_number(number),
            Value::String(text) => Self::Text(text.as_str().into()),
            Value::Array(_) | Value::Object(_) => return None,
        })
    }

    /// Parses JSON text. Trailing bytes are an error.
    pub(crate) fn from_json(text: &str) -> Option<Self> {
        let value = serde_json::from_str(text).ok()?;
        Some(Self::from_value(&value))
    }

    /// Converts a value from a JSON parser. This recurses, and relies on the parser's depth limit.
    pub(crate) fn from_value(value: &Value) -> Self {
        if let Some(scalar) = Self::scalar(value) {
            return scalar;
        }

        let mut json = String::new();
        write_sorted(value, &mut json);
        Self::Json(json.into())
    }

    fn from_number(number: &serde_json::Number) -> Self {
        // 2^63, the first integer that does not fit in an i64.
        const I64_END: f64 = 9_223_372_036_854_775_808.0;

        if let Some(integer) = number.as_i64() {
            return Self::Integer(integer);
        }

        let float = number.as_f64().unwrap_or_default();
        if float.fract() == 0.0 && (-I64_END..I64_END).contains(&float) {
            #[expect(clippy::cast_possible_truncation, reason = "the checks above rule it out")]
            return Self::Integer(float as i64);
        }
        Self::Float(Float(float))
    }
}

impl From<&str> for Literal {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl From<i64> for Literal {
    fn from(integer: i64) -> Self {
        Self::Integer(integer)
    }
}

/// Prints JSON.
impl fmt::Display for Literal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(flag) => write!(f, "{flag}"),
            Self::Integer(integer) => write!(f, "{integer}"),
            Self::Float(float) => write!(f, "{}", Value::from(float.0)),
            Self::Text(text) => f.write_str(&quote(text)),
            Self::Json(json) => f.write_str(json),
        }
    }
}

/// Quotes text as a JSON string.
pub(crate) fn quote(text: &str) -> String {
    Value::from(text).to_string()
}

/// Writes compact JSON with sorted keys, so that equal values give equal text.
fn write_sorted(value: &Value, out: &mut String) {
    match value {
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                write_sorted(item, out);
            }
            out.push(']');
        }
        Value::Object(map) => {
            let mut fields: Vec<_> = map.iter().collect();
            fields.sort_unstable_by_key(|(name, _)| *name);
            out.push('{');
            for (index, (name, value)) in fields.into_iter().enumerate() {
                if index > 0 {
                    out.push(',');
                }
                out.push_str(&quote(name));
                out.push(':');
                write_sorted(value, out);
            }
            out.push('}');
        }
        scalar => out.push_str(&Literal::from_value(scalar).to_string()),
    }
}

/// Compares two values without recursion. Numbers are compared by value.
pub(crate) fn is_same_value(left: &Value, right: &Value) -> bool {
    let mut pending = vec![(left, right)];
    while let Some(pair) = pending.pop() {
        match pair {
            (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
                pending.extend(left.iter().zip(right));
            }
            (Value::Object(left), Value::Object(right)) if left.len() == right.len() => {
                for (name, left_value) in left {
                    let Some(right_value) = right.get(name) else { return false };
                    pending.push((left_value, right_value));
                }
            }
            (left, right) => match (Literal::scalar(left), Literal::scalar(right)) {
                (Some(left), Some(right)) if left == right => {}
                _ => return false,
            },
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::a_whole_float("3.0", "3")]
    #[case::spaces(" 3", "3 ")]
    #[case::minus_zero("-0.0", "0")]
    #[case::a_large_whole_float("1e18", "1000000000000000000")]
    #[case::key_order(r#"{"a":1,"b":[1.0]}"#, r#"{ "b":[1], "a":1.0 }"#)]
    #[case::escapes(r#""\u0041""#, r#""A""#)]
    fn spellings_of_one_value_are_equal(#[case] left: &str, #[case] right: &str) {
        assert_eq!(Literal::from_json(left).unwrap(), Literal::from_json(right).unwrap());
    }

    #[rstest]
    #[case::text_and_number("\"80\"", "80")]
    #[case::near_floats("0.1", "0.10000000000000002")]
    #[case::null_and_text("null", "\"null\"")]
    #[case::beyond_an_integer("9223372036854775807", "9223372036854775808")]
    fn similar_values_differ(#[case] left: &str, #[case] right: &str) {
        assert_ne!(Literal::from_json(left).unwrap(), Literal::from_json(right).unwrap());
    }

    #[rstest]
    #[case::nothing("")]
    #[case::trailing_bytes("3 4")]
    #[case::not_json("app")]
    #[case::beyond_any_number("1e999")]
    fn invalid_json_gives_no_literal(#[case] text: &str) {
        assert_eq!(Literal::from_json(text), None);
    }

    #[test]
    fn values_are_compared_whatever_their_key_order() {
        let value = json!({ "a": [1, { "b": 2 }], "c": 3.0 });
        assert!(is_same_value(&value, &json!({ "c": 3, "a": [1.0, { "b": 2 }] })));
        assert!(!is_same_value(&value, &json!({ "c": 3, "a": [{ "b": 2 }, 1] })));
        assert!(!is_same_value(&value, &json!({ "c": 3, "d": [1, { "b": 2 }] })));
        assert!(!is_same_value(&json!([1]), &json!({ "0": 1 })));
    }
}
