//! Serializes JSON as Go does, so that the output equals kubectl's.

use serde_json::Value;

/// Serializes to one line, with sorted keys and Go's escapes.
pub(super) fn to_compact_string(value: &Value) -> String {
    escape_html(&with_sorted_keys(value).to_string())
}

/// Returns a copy in which the keys of every object are sorted.
pub(super) fn with_sorted_keys(value: &Value) -> Value {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    sorted
}

/// Escapes HTML characters as Go does. In JSON they occur only inside strings, so a plain replace
/// is safe.
pub(super) fn escape_html(json: &str) -> String {
    json.replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029")
}
