//! Adds comment lines to documents.

use crate::{
    splice::{Replacement, replace, text},
    split::{Document, split},
};

/// A comment to add to a stream of documents.
pub struct Comment {
    /// The index of its document.
    pub document: usize,
    /// The whole line, with `#` and without a line break.
    pub line: String,
}

/// Adds comments to documents.
///
/// A line goes below the document's leading comments. Helm 4 keeps comments there, and helm-diff
/// still finds Helm's `# Source:` line first.
pub fn add_comments(input: &[u8], comments: &[Comment]) -> Vec<u8> {
    let documents = split(input);
    let changes = comments
        .iter()
        .filter_map(|comment| {
            Some(insert_line(input, documents.get(comment.document)?, &comment.line))
        })
        .collect();
    replace(input, changes)
}

fn insert_line(input: &[u8], document: &Document, line: &str) -> Replacement {
    let offset = content_start(input, document);
    let line_break = text::line_break(input, offset);

    // The content may be on the same line as the separator.
    let follows_separator = input[..offset].trim_ascii_end().ends_with(b"---")
        && !matches!(input[..offset].last(), Some(b'\n' | b'\r'));
    let before = if follows_separator { line_break } else { "" };
    Replacement::insert(offset, format!("{before}{line}{line_break}"))
}

/// Skips the blank lines and comments at the start of a document, but never its last line. Past
/// that line, the comment would land in the next document.
fn content_start(input: &[u8], document: &Document) -> usize {
    let mut offset = document.body_start;
    loop {
        let end = text::line_end(input, offset);
        let is_last_line = end >= document.range.end;
        if is_last_line || !is_blank_or_comment(&input[offset..end]) {
            return offset;
        }
        offset = text::after_break(input, end);
    }
}

fn is_blank_or_comment(line: &[u8]) -> bool {
    matches!(line.trim_ascii_start(), [] | [b'#', ..])
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::helm_3("---\n# Source: a\n\n  a: 1\n", "---\n# Source: a\n\n# x\n  a: 1\n")]
    #[case::helm_4("a: 1\n---\nb: 2\n", "# x\na: 1\n---\nb: 2\n")]
    #[case::crlf("\u{feff}# a\r\na: 1\r\n", "\u{feff}# a\r\n# x\r\na: 1\r\n")]
    #[case::json("--- {\"a\": 1}", "--- \n# x\n{\"a\": 1}")]
    #[case::glued("---a: 1\n", "---\n# x\na: 1\n")]
    fn a_comment_gets_its_own_line_above_the_content(#[case] input: &str, #[case] output: &str) {
        let commented =
            add_comments(input.as_bytes(), &[Comment { document: 0, line: "# x".to_owned() }]);
        assert_eq!(str::from_utf8(&commented), Ok(output));
        crate::verify::check_same_values(input.as_bytes(), &commented).unwrap();
    }
}
