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
    json.replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029")
}
