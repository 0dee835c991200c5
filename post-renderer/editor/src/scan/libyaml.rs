//! Reads the documents that the main parser rejects and Helm may still accept.
//!
//! The fallback is libyaml, because Helm's parser is a port of it.

use serde::Deserialize as _;

/// With more aliases than this, a short text could expand to a very long one.
const MAX_ALIASES: usize = 16;
/// libyaml's run time is quadratic in the nesting depth, and it has no limit of its own.
const MAX_BRACKETS: usize = 2048;

/// Converts the document to JSON, which reveals its workloads but not the offsets of their images.
/// Returns `None` if the document is invalid or too expensive to parse, or if it has a merge key,
/// which JSON cannot express.
pub(super) fn to_json(text: &str) -> Option<String> {
    // These are estimates, because they also count the characters in strings and comments.
    let has_anchor = text.contains('&');
    let has_many_aliases = has_anchor && text.matches('*').count() > MAX_ALIASES;
    if has_many_aliases || text.matches(['[', '{']).count() > MAX_BRACKETS {
        return None;
    }

    let document = serde_yaml::Deserializer::from_str(text).next()?;
    let json = serde_json::Value::deserialize(document).ok()?.to_string();
    if json.contains("\"<<\":") {
        return None;
    }
    Some(json)
}
