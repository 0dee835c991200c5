//! Where Go's YAML reader, which Helm and kubectl use, takes more than the YAML specification allows.

use std::{borrow::Cow, ops::Range};

use granit_parser::{ErrorKind, Parser, ScalarStyle, ScanError, Scanner, StrInput, TokenType};

/// Each respelling reads the text again, so their number is bounded, and so is all that they read.
const MOST_RESPELLINGS: usize = 256;
const MOST_BYTES: usize = 16 << 20;

const AFTER_AN_ITEM: [char; 3] = [',', ']', '}'];

/// What stays as it is when a text is respelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// Every value, and the lines.
    Values,
    /// The place of every node. A lone `-`, a `:` at the end and `\'` change their value; no valid image
    /// or name has these.
    Spans,
}

/// The text in standard YAML.
pub fn respelled(text: &str, keep: Keep) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for _ in 0..MOST_RESPELLINGS.min(MOST_BYTES / text.len().max(1)) {
        let Some((old, new)) = respelling(&text, keep) else { break };
        text.to_mut().replace_range(old, &new);
    }
    text
}

/// What to replace next, and with what.
fn respelling(text: &str, keep: Keep) -> Option<(Range<usize>, String)> {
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

/// Whether a standard reader may accept the text and read something else. To Go, `[echo, Status:]` holds
/// two strings. The specification makes a key of the second.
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

/// Whether a text ends inside a flow collection, where indentation means nothing.
fn in_flow(text: &str) -> bool {
    first_error(text.trim_end())
        .is_some_and(|error| matches!(error.kind(), ErrorKind::UnclosedFlowCollection { .. }))
}

/// The length of the double-quoted scalar that `text` begins with, and that scalar without `\'`.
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
