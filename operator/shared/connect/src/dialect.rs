//! Handles YAML that the specification forbids but Go's parser, used by Helm and kubectl, accepts.
//!
//! A chart with `args: [-f, -]` works with plain Helm, so it must work with Belay too, although our
//! parser rejects the lone dash. This module rewrites such places as standard YAML, one at a time,
//! until the parser accepts the text or reports an error that is not known here.

use std::{borrow::Cow, ops::Range};

use granit_parser::{ErrorKind, Parser, ScalarStyle, ScanError, Scanner, StrInput, TokenType};

/// Each rewrite parses the text again, so both the number of rewrites and the bytes parsed are
/// limited.
const MAX_REWRITES: usize = 256;
const MAX_PARSED_BYTES: usize = 16 << 20;

/// The characters that can follow an item of a flow collection.
const AFTER_AN_ITEM: [char; 3] = [',', ']', '}'];

/// What a rewrite must preserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preserve {
    /// All values and line numbers.
    Values,
    /// The offset of every node. Scalars that are a lone `-`, end in `:` or contain `\'` change
    /// their value, but no valid image or name is like that.
    Spans,
}

/// Replaces one range of the text.
struct Rewrite {
    range: Range<usize>,
    replacement: String,
}

impl Rewrite {
    /// Makes a plain scalar valid, by quoting it or by changing its last character.
    fn plain_scalar(text: &str, range: Range<usize>, preserve: Preserve) -> Self {
        let replacement = match preserve {
            Preserve::Values => format!("'{}'", text[range.clone()].replace('\'', "''")),
            Preserve::Spans => format!("{}_", &text[range.start..range.end - 1]),
        };
        Self { range, replacement }
    }

    /// Overwrites a range with spaces.
    fn blank(range: Range<usize>) -> Self {
        Self { replacement: " ".repeat(range.len()), range }
    }

    /// Replaces each `\'` in the double-quoted scalar that begins at `start`. It becomes `\x27`,
    /// which has the same value, or `\/`, which has the same length.
    fn escaped_apostrophes(text: &str, start: usize, preserve: Preserve) -> Self {
        let escape = match preserve {
            Preserve::Values => "x27",
            Preserve::Spans => "/",
        };

        let mut replacement = String::new();
        let mut is_escaped = false;
        for (offset, character) in text[start..].char_indices() {
            match character {
                '"' if !is_escaped && offset > 0 => {
                    return Self { range: start..start + offset, replacement };
                }
                '\'' if is_escaped => replacement.push_str(escape),
                _ => replacement.push(character),
            }
            is_escaped = !is_escaped && character == '\\';
        }
        Self { range: start..text.len(), replacement }
    }
}

/// Rewrites the text as standard YAML.
pub fn to_standard_yaml(text: &str, preserve: Preserve) -> Cow<'_, str> {
    let max_rewrites = MAX_REWRITES.min(MAX_PARSED_BYTES / text.len().max(1));

    let mut text = Cow::Borrowed(text);
    for _ in 0..max_rewrites {
        let Some(rewrite) = next_rewrite(&text, preserve) else { break };
        text.to_mut().replace_range(rewrite.range, &rewrite.replacement);
    }
    text
}

fn next_rewrite(text: &str, preserve: Preserve) -> Option<Rewrite> {
    if let Some(scalar) = find_scalar_ending_in_colon(text) {
        return Some(Rewrite::plain_scalar(text, scalar, preserve));
    }

    let error = first_error(text)?;
    let offset = error.marker().byte_offset()?;
    let (before, rest) = text.split_at_checked(offset)?;
    let rewrite = match error.kind() {
        // A lone dash in a flow collection, as in `[-f, -]`.
        ErrorKind::PlainScalarStartsWithDashFlowIndicator if rest.starts_with('-') => {
            Rewrite::plain_scalar(text, offset..offset + 1, preserve)
        }
        // A comment without a space before it, as in `'7'#was 6`.
        ErrorKind::CommentNotSeparated
        | ErrorKind::InvalidTrailingDoubleQuotedScalar
        | ErrorKind::InvalidTrailingSingleQuotedScalar
            if rest.starts_with('#') =>
        {
            let length = rest.find(['\r', '\n']).unwrap_or(rest.len());
            Rewrite::blank(offset..offset + length)
        }
        ErrorKind::UnknownQuotedScalarEscape => {
            Rewrite::escaped_apostrophes(text, offset, preserve)
        }
        ErrorKind::TabInBlockIndentation if ends_in_flow_collection(before) => {
            let indentation_start = before.trim_end_matches([' ', '\t']).len();
            Rewrite::blank(indentation_start..offset)
        }
        _ => return None,
    };

    // If nothing changes, the error has another cause, such as an escape that Go rejects too.
    if text[rewrite.range.clone()] == rewrite.replacement { None } else { Some(rewrite) }
}

fn first_error(text: &str) -> Option<ScanError> {
    Parser::new_from_str(text).find_map(Result::err)
}

/// Whether a standard parser might accept the text but read it differently. Go reads
/// `[echo, Status:]` as two strings, whereas the specification makes the second a key.
pub(crate) fn may_be_misread(text: &str) -> bool {
    text.split(':').skip(1).any(|after| after.starts_with(AFTER_AN_ITEM))
}

/// Finds the first plain scalar such as `Status:` in `[echo, Status:]`, including its colon.
fn find_scalar_ending_in_colon(text: &str) -> Option<Range<usize>> {
    if !may_be_misread(text) {
        return None;
    }

    for token in Scanner::new(StrInput::new(text)).map_while(Result::ok) {
        if let (span, TokenType::Scalar(ScalarStyle::Plain, _)) = token.into_parts()
            && let Some(Range { start, end }) = span.byte_range()
            && text.get(end..).is_some_and(starts_with_trailing_colon)
        {
            return Some(start..end + 1);
        }
    }
    None
}

/// Whether the text starts with a colon that ends an item of a flow collection.
fn starts_with_trailing_colon(text: &str) -> bool {
    text.strip_prefix(':').is_some_and(|rest| rest.starts_with(AFTER_AN_ITEM))
}

/// Whether the text ends inside a flow collection, where indentation does not matter.
fn ends_in_flow_collection(text: &str) -> bool {
    first_error(text.trim_end())
        .is_some_and(|error| matches!(error.kind(), ErrorKind::UnclosedFlowCollection { .. }))
}
