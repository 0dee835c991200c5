//! Length limits for text in a status.

use belay_api::limits;

/// Truncates `text` to `limit` code points, without copying in the usual case that it fits.
pub(crate) fn clipped(text: String, limit: usize) -> String {
    // The byte length is an upper bound on the code points.
    if text.len() <= limit { text } else { limits::clip(&text, limit) }
}

/// Turns external text into one line of at most `limit` code points, or `None` if nothing remains.
/// Removes control characters and bidirectional overrides, which could corrupt a terminal or a log.
pub(crate) fn one_line(text: &str, limit: usize) -> Option<String> {
    let text = limits::clip(text, limit);
    let words: Vec<_> = text.split(separates_words).filter(|word| !word.is_empty()).collect();
    if words.is_empty() { None } else { Some(words.join(" ")) }
}

fn separates_words(character: char) -> bool {
    let is_bidirectional = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    character.is_whitespace() || character.is_control() || is_bidirectional
}
