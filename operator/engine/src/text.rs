//! Bounds on texts that go into a status.

use belay_api::limits;

/// `text`, cut to `limit` code points. Hardly any is that long, and hardly any is copied.
pub(crate) fn clipped(text: String, limit: usize) -> String {
    // No text has more code points than bytes.
    if text.len() <= limit { text } else { limits::clip(&text, limit) }
}

/// Text that others wrote, as one line of at most `limit` code points; `None` if nothing is left.
/// Control characters and bidirectional overrides could rewrite a terminal or a log.
pub(crate) fn one_line(text: &str, limit: usize) -> Option<String> {
    let is_gap = |c: char| {
        c.is_whitespace()
            || c.is_control()
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let text = limits::clip(text, limit);
    let words: Vec<_> = text.split(is_gap).filter(|word| !word.is_empty()).collect();
    (!words.is_empty()).then(|| words.join(" "))
}
