//! Splits a stream into documents as Helm and the Kubernetes decoders do: at each line that starts
//! with `---`.
//!
//! No YAML is parsed here. That is safe even for block scalars, which cannot contain such a line:
//! their text is indented, and at the top level YAML itself ends the scalar at a `---`.

use std::ops::Range;

use memchr::memmem::Finder;

/// The UTF-8 byte order mark. It is skipped only at the very start of the input.
pub(crate) const BOM: &[u8] = b"\xef\xbb\xbf";

const SEPARATOR: &[u8] = b"---";

/// One document, as offsets into the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    /// All its bytes, including the opening separator. The ranges of consecutive documents are
    /// contiguous.
    pub range: Range<usize>,
    /// The start of its YAML, after the separator and any spaces. `--- {a: b}` and
    /// `---apiVersion: v1` are thus read as Helm reads them.
    pub body_start: usize,
    /// Whether it has more than whitespace, comments, directives and end markers. If the output
    /// lost all such documents, Helm would delete the release's objects.
    pub has_content: bool,
}

impl Document {
    pub fn body<'a>(&self, input: &'a [u8]) -> &'a [u8] {
        input.get(self.body_start..self.range.end).unwrap_or_default()
    }

    fn new(input: &[u8], range: Range<usize>) -> Self {
        let mut body_start = range.start;
        if body_start == 0 && input.starts_with(BOM) {
            body_start += BOM.len();
        }
        if input[body_start..range.end].starts_with(SEPARATOR) {
            body_start += SEPARATOR.len();
            let rest = &input[body_start..range.end];
            body_start += rest.iter().take_while(|byte| matches!(byte, b' ' | b'\t')).count();
        }

        let has_content = has_content(&input[body_start..range.end]);
        Self { range, body_start, has_content }
    }
}

/// Splits `input` into documents whose ranges cover it exactly. Empty input has no documents.
pub fn split(input: &[u8]) -> Vec<Document> {
    let mut documents = Vec::new();
    let mut start = 0;
    for newline in Finder::new(b"\n---").find_iter(input) {
        documents.push(Document::new(input, start..newline + 1));
        start = newline + 1;
    }

    if start < input.len() {
        documents.push(Document::new(input, start..input.len()));
    }

    documents
}

/// Counts the documents that have content.
pub fn count(documents: &[Document]) -> usize {
    documents.iter().filter(|document| document.has_content).count()
}

pub(crate) fn has_content(body: &[u8]) -> bool {
    // In YAML, a lone CR ends a line, and therefore a comment.
    body.split(|byte| matches!(byte, b'\n' | b'\r')).any(line_has_content)
}

fn line_has_content(line: &[u8]) -> bool {
    let text = line.trim_ascii_start();
    let is_indented = text.len() != line.len();

    // Directives (`%YAML 1.2`) and end markers (`...`) only count as such at the start of a line.
    match text {
        [] | [b'#', ..] => false,
        [b'%', ..] | [b'.', b'.', b'.'] | [b'.', b'.', b'.', b' ' | b'\t', ..] => is_indented,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn pieces(input: &str) -> Vec<&str> {
        split(input.as_bytes()).into_iter().map(|document| &input[document.range]).collect()
    }

    #[rstest]
    #[case::nothing("", &[])]
    #[case::one_without_separator("a: 1\n", &["a: 1\n"])]
    #[case::a_separator_first("---\na: 1\n---\nb: 2", &["---\na: 1\n", "---\nb: 2"])]
    #[case::crlf("a: 1\r\n---\r\nb: 2\r\n", &["a: 1\r\n", "---\r\nb: 2\r\n"])]
    #[case::a_byte_order_mark("\u{feff}---\na: 1\n---\n", &["\u{feff}---\na: 1\n", "---\n"])]
    #[case::a_block_scalar("a: |\n  ---\n  b\n", &["a: |\n  ---\n  b\n"])]
    #[case::glued("a: 1\n---b: 2\n", &["a: 1\n", "---b: 2\n"])]
    #[case::two_dashes("a: 1\n--\n", &["a: 1\n--\n"])]
    #[case::empty_documents("---\n---\n---\n", &["---\n", "---\n", "---\n"])]
    fn only_a_separator_in_the_first_column_starts_a_document(
        #[case] input: &str,
        #[case] expected: &[&str],
    ) {
        assert_eq!(pieces(input), expected);
    }

    #[rstest]
    #[case("---\na: 1\n", "\na: 1\n")]
    #[case("--- {a: 1}\n", "{a: 1}\n")]
    #[case("---a: 1\n", "a: 1\n")]
    #[case("--- # note\na: 1\n", "# note\na: 1\n")]
    #[case("\u{feff}a: 1\n", "a: 1\n")]
    #[case("a: 1\n", "a: 1\n")]
    fn the_body_starts_after_the_separator(#[case] input: &str, #[case] body: &str) {
        assert_eq!(split(input.as_bytes())[0].body(input.as_bytes()), body.as_bytes());
    }

    #[rstest]
    #[case("---\n", false)]
    #[case("--- # note\n", false)]
    #[case("# a\n\n   # b\n\t\n", false)]
    #[case("%YAML 1.2\n", false)]
    #[case("# a\n...\n", false)]
    #[case("....\n", true)]
    #[case("--- ~\n", true)]
    #[case("# a\rb: 1\n", true)]
    #[case("{}", true)]
    fn comments_and_blank_lines_do_not_count_as_content(
        #[case] input: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(count(&split(input.as_bytes())) == 1, expected);
    }
}
