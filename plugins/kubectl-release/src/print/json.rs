//! JSON as Go writes it.

use serde_json::Value;

/// JSON in one line, as Go writes it.
pub(super) fn go(value: &Value) -> String {
    escaped(&sorted(value).to_string())
}

pub(super) fn sorted(value: &Value) -> Value {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    sorted
}

/// Go escapes what would be markup in HTML; in JSON, these stand in strings alone.
pub(super) fn escaped(json: &str) -> String {
    let escape = |char| match char {
        '<' => Some("\\u003c"),
        '>' => Some("\\u003e"),
        '&' => Some("\\u0026"),
        '\u{2028}' => Some("\\u2028"),
        '\u{2029}' => Some("\\u2029"),
        _ => None,
    };
    let mut text = String::with_capacity(json.len());
    for char in json.chars() {
        match escape(char) {
            Some(escape) => text.push_str(escape),
            None => text.push(char),
        }
    }
    text
}
