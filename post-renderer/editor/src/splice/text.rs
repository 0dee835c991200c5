//! Finds the syntax between nodes: colons, commas, comments and line breaks.
//!
//! Offsets refer to the whole input, and no function reads past its end.

use std::ops::Range;

pub(crate) fn line_start(input: &[u8], at: usize) -> usize {
    memchr::memrchr2(b'\n', b'\r', &input[..at]).map_or(0, |end| end + 1)
}

/// Returns the end of the line that contains `at`, before its line break.
pub(crate) fn line_end(input: &[u8], at: usize) -> usize {
    memchr::memchr2(b'\n', b'\r', &input[at..]).map_or(input.len(), |end| at + end)
}

/// Skips forward over a line break at `at`, if there is one.
pub(super) fn after_break(input: &[u8], at: usize) -> usize {
    match input.get(at..) {
        Some([b'\r', b'\n', ..]) => at + 2,
        Some([b'\r' | b'\n', ..]) => at + 1,
        _ => at,
    }
}

/// Skips backward over a line break before `at`, if there is one.
pub(super) fn before_break(input: &[u8], at: usize) -> usize {
    match &input[..at] {
        [.., b'\r', b'\n'] => at - 2,
        [.., b'\r' | b'\n'] => at - 1,
        _ => at,
    }
}

/// Returns the line break (LF or CRLF) of the line that contains `at`. If that line has none, the
/// line before it decides.
pub(crate) fn line_break(input: &[u8], at: usize) -> &'static str {
    let end = line_end(input, at);
    let own_break = &input[end..after_break(input, end)];
    let earlier_lines = &input[..line_start(input, at)];
    match (own_break, earlier_lines) {
        (b"\r\n", _) | (b"", [.., b'\r', b'\n']) => "\r\n",
        _ => "\n",
    }
}

/// Skips spaces and tabs.
pub(super) fn skip_blanks(input: &[u8], mut at: usize) -> usize {
    while matches!(input.get(at), Some(b' ' | b'\t')) {
        at += 1;
    }
    at
}

/// Skips spaces, tabs, line breaks and comments.
pub(super) fn skip_trivia(input: &[u8], mut at: usize) -> usize {
    loop {
        match input.get(at) {
            Some(b' ' | b'\t' | b'\n' | b'\r') => at += 1,
            Some(b'#') if at == 0 || input[at - 1].is_ascii_whitespace() => {
                at = line_end(input, at);
            }
            _ => return at,
        }
    }
}

/// Returns the end of the line, if only whitespace and a comment follow `at`. Stops at the first
/// other byte, because a document may be one long line.
pub(super) fn rest_is_trivia(input: &[u8], at: usize) -> Option<usize> {
    let end = skip_blanks(input, at);
    match input.get(end) {
        None | Some(b'\n' | b'\r') => Some(end),
        // Helm accepts a comment directly after a closing quote.
        Some(b'#') if end > at || matches!(input[..at], [.., b'"' | b'\'']) => {
            Some(line_end(input, end))
        }
        Some(_) => None,
    }
}

/// Skips backward over spaces and tabs.
pub(super) fn skip_blanks_back(input: &[u8], mut at: usize) -> usize {
    while at > 0 && matches!(input[at - 1], b' ' | b'\t') {
        at -= 1;
    }
    at
}

/// Finds the colon after a key.
pub(super) fn colon_after(input: &[u8], key_end: usize) -> Option<usize> {
    let at = skip_trivia(input, key_end);
    if input.get(at) == Some(&b':') { Some(at) } else { None }
}

/// Finds the indicator of a block scalar, such as `|-`, after a key. Skips anchors and tags.
pub(super) fn block_indicator(input: &[u8], key_end: usize) -> Option<Range<usize>> {
    let mut at = skip_trivia(input, colon_after(input, key_end)? + 1);
    while matches!(input.get(at), Some(b'&' | b'!')) {
        at = skip_trivia(input, word_end(input, at));
    }
    if !matches!(input.get(at), Some(b'|' | b'>')) {
        return None;
    }
    Some(at..word_end(input, at))
}

fn word_end(input: &[u8], at: usize) -> usize {
    match input[at..].iter().position(u8::is_ascii_whitespace) {
        Some(length) => at + length,
        None => input.len(),
    }
}
