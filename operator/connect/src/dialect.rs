//! Handles YAML that the specification forbids but Go's parser, used by Helm and kubectl, accepts.

use std::{borrow::Cow, ops::Range};

use granit_parser::{ErrorKind, Parser, ScalarStyle, ScanError, Scanner, StrInput, TokenType};

/// Each rewrite parses the text again, so both the number of rewrites and the bytes parsed are
/// limited.
const MAX_REWRITES: usize = 256;
const MAX_PARSED_BYTES: usize = 16 << 20;

const AFTER_AN_ITEM: [char; 3] = [',', ']', '}'];

/// What a rewrite must preserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// All values and line numbers.
    Values,
    /// The offset of every node. Scalars that are a lone `-`, end in `:` or contain `\'` change
    /// their value, but no valid image or name is like that.
    Spans,
}

/// Rewrites the text as standard YAML.
pub fn to_standard_yaml(text: &str, keep: Keep) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for _ in 0..MAX_REWRITES.min(MAX_PARSED_BYTES / text.len().max(1)) {
        let Some((old, new)) = next_rewrite(&text, keep) else { break };
        text.to_mut().replace_range(old, &new);
    }
    text
}

/// Finds the next range to replace, and its replacement.
fn next_rewrite(text: &str, keep: Keep) -> Option<(Range<usize>, String)> {
    let plain = |old: Range<usize>| {
        let new = match keep {
            Keep::Values => format!("'{}'", text[old.clone()].replace('\'', "''")),
            Keep::Spans => format!("{}_", &text[old.start..old.end - 1]),
        };
        (old, new)
    };
    if let Some(scalar) = ending_in_a_colon(text) {
        return Some(plain(scalar));
    }
    let error = first_error(text)?;
    let at = error.marker().byte_offset()?;
    let (before, rest) = text.split_at_checked(at)?;
    let blanked = |old: Range<usize>| (old.clone(), " ".repeat(old.len()));
    let (old, new) = match error.kind() {
        ErrorKind::PlainScalarStartsWithDashFlowIndicator if rest.starts_with('-') => {
            plain(at..at + 1)
        }
        ErrorKind::CommentNotSeparated
        | ErrorKind::InvalidTrailingDoubleQuotedScalar
        | ErrorKind::InvalidTrailingSingleQuotedScalar
            if rest.starts_with('#') =>
        {
            blanked(at..at + rest.find(['\r', '\n']).unwrap_or(rest.len()))
        }
        ErrorKind::UnknownQuotedScalarEscape => {
            let (length, new) = without_escaped_apostrophes(rest, keep);
            (at..at + length, new)
        }
        ErrorKind::TabInBlockIndentation if in_flow(before) => {
            blanked(before.trim_end_matches([' ', '\t']).len()..at)
        }
        _ => return None,
    };
    (text[old.clone()] != new).then_some((old, new))
}

fn first_error(text: &str) -> Option<ScanError> {
    Parser::new_from_str(text).find_map(Result::err)
}

/// Whether a standard parser might accept the text but read it differently. Go reads
/// `[echo, Status:]` as two strings, whereas the specification makes the second a key.
pub(crate) fn may_be_misread(text: &str) -> bool {
    text.split(':').skip(1).any(|after| after.starts_with(AFTER_AN_ITEM))
}

fn ending_in_a_colon(text: &str) -> Option<Range<usize>> {
    may_be_misread(text).then_some(())?;
    Scanner::new(StrInput::new(text)).map_while(Result::ok).find_map(|token| {
        let (span, TokenType::Scalar(ScalarStyle::Plain, _)) = token.into_parts() else {
            return None;
        };
        let Range { start, end } = span.byte_range()?;
        let after = text.get(end..)?.strip_prefix(':')?;
        after.starts_with(AFTER_AN_ITEM).then_some(start..end + 1)
    })
}

/// Whether the text ends inside a flow collection, where indentation does not matter.
fn in_flow(text: &str) -> bool {
    first_error(text.trim_end())
        .is_some_and(|error| matches!(error.kind(), ErrorKind::UnclosedFlowCollection { .. }))
}

/// Returns the length of the double-quoted scalar at the start of `text`, and the scalar with each
/// `\'` replaced.
fn without_escaped_apostrophes(text: &str, keep: Keep) -> (usize, String) {
    let (mut scalar, mut is_escaped) = (String::new(), false);
    for (at, character) in text.char_indices() {
        match character {
            '"' if !is_escaped && at > 0 => return (at, scalar),
            '\'' if is_escaped => scalar.push_str(if keep == Keep::Values { "x27" } else { "/" }),
            _ => scalar.push(character),
        }
        is_escaped = !is_escaped && character == '\\';
    }
    (text.len(), scalar)
}
