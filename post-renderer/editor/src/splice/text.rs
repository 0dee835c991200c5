//! Finds the syntax between nodes: colons, commas, comments and line breaks.
//!
//! Offsets refer to the whole input, and no function reads past its end.

use std::ops::Range;

pub(crate) fn line_start(input: &[u8], offset: usize) -> usize {
    memchr::memrchr2(b'\n', b'\r', &input[..offset]).map_or(0, |end| end + 1)
}

/// Returns how many bytes precede `offset` in its line.
pub(crate) fn column(input: &[u8], offset: usize) -> usize {
    offset - line_start(input, offset)
}

/// Returns the end of the line that contains `offset`, before its line break.
pub(crate) fn line_end(input: &[u8], offset: usize) -> usize {
    memchr::memchr2(b'\n', b'\r', &input[offset..]).map_or(input.len(), |end| offset + end)
}

/// Skips forward over a line break at `offset`, if there is one.
pub(super) fn after_break(input: &[u8], offset: usize) -> usize {
    match input.get(offset..) {
        Some([b'\r', b'\n', ..]) => offset + 2,
        Some([b'\r' | b'\n', ..]) => offset + 1,
        _ => offset,
    }
}

/// Skips backward over a line break before `offset`, if there is one.
pub(super) fn before_break(input: &[u8], offset: usize) -> usize {
    match &input[..offset] {
        [.., b'\r', b'\n'] => offset - 2,
        [.., b'\r' | b'\n'] => offset - 1,
        _ => offset,
    }
}

/// Returns the line break (LF or CRLF) of the line that contains `offset`. If that line has none,
/// the line before it decides.
pub(crate) fn line_break(input: &[u8], offset: usize) -> &'static str {
    let end = line_end(input, offset);
    let own_break = &input[end..after_break(input, end)];
    let earlier_lines = &input[..line_start(input, offset)];
    match (own_break, earlier_lines) {
        (b"\r\n", _) | (b"", [.., b'\r', b'\n']) => "\r\n",
        _ => "\n",
    }
}

/// Skips spaces and tabs.
pub(super) fn skip_blanks(input: &[u8], mut offset: usize) -> usize {
    while matches!(input.get(offset), Some(b' ' | b'\t')) {
        offset += 1;
    }
    offset
}

/// Skips the trivia between two tokens, which are spaces, tabs, line breaks and comments.
pub(super) fn skip_trivia(input: &[u8], mut offset: usize) -> usize {
    loop {
        match input.get(offset) {
            Some(b' ' | b'\t' | b'\n' | b'\r') => offset += 1,
            Some(b'#') if offset == 0 || input[offset - 1].is_ascii_whitespace() => {
                offset = line_end(input, offset);
            }
            _ => return offset,
        }
    }
}

/// Returns the end of the line, if only whitespace and a comment follow `offset`. Stops at the
/// first other byte, because a document may be one long line.
pub(super) fn line_end_after_trivia(input: &[u8], offset: usize) -> Option<usize> {
    let end = skip_blanks(input, offset);
    match input.get(end) {
        None | Some(b'\n' | b'\r') => Some(end),
        // Helm accepts a comment directly after a closing quote.
        Some(b'#') if end > offset || matches!(input[..offset], [.., b'"' | b'\'']) => {
            Some(line_end(input, end))
        }
        Some(_) => None,
    }
}

/// Skips backward over spaces and tabs.
pub(super) fn skip_blanks_back(input: &[u8], mut offset: usize) -> usize {
    while offset > 0 && matches!(input[offset - 1], b' ' | b'\t') {
        offset -= 1;
    }
    offset
}

/// Finds the colon after a key.
pub(super) fn colon_after(input: &[u8], key_end: usize) -> Option<usize> {
    let offset = skip_trivia(input, key_end);
    if input.get(offset) == Some(&b':') { Some(offset) } else { None }
}

/// Finds the indicator of a block scalar, such as `|-`, after a key. Skips anchors and tags.
pub(super) fn block_indicator(input: &[u8], key_end: usize) -> Option<Range<usize>> {
    let mut offset = skip_trivia(input, colon_after(input, key_end)? + 1);
    while matches!(input.get(offset), Some(b'&' | b'!')) {
        offset = skip_trivia(input, word_end(input, offset));
    }
    if !matches!(input.get(offset), Some(b'|' | b'>')) {
        return None;
    }
    Some(offset..word_end(input, offset))
}

fn word_end(input: &[u8], offset: usize) -> usize {
    match input[offset..].iter().position(u8::is_ascii_whitespace) {
        Some(length) => offset + length,
        None => input.len(),
    }
}
