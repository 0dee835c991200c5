//! The reader of last resort: libyaml, of which Go's reader is a port.

use serde::Deserialize as _;

/// With more aliases than this, a short text could expand to a very long one.
const MOST_ALIASES: usize = 16;
/// libyaml's time grows with the square of the nesting, and it has no limit of its own.
const MOST_BRACKETS: usize = 2048;

/// The document as JSON. That tells its workloads, but not where their images stand. JSON has no merge
/// keys, so a document with one gives `None`.
pub(super) fn as_json(text: &str) -> Option<String> {
    if text.contains('&') && text.matches('*').count() > MOST_ALIASES
        || text.matches(['[', '{']).count() > MOST_BRACKETS
    {
        return None;
    }
    let document = serde_yaml::Deserializer::from_str(text).next()?;
    let json = serde_json::Value::deserialize(document).ok()?.to_string();
    (!json.contains("\"<<\":")).then_some(json)
}
