//! Where Go's YAML reader, which Helm and kubectl use, takes more than the YAML specification allows.

use std::borrow::Cow;

use granit_parser::{ErrorKind, Event};
use serde::Deserialize as _;

use crate::scan::tree;

/// Each respelling reads the document again, so their number is bounded, and so is all that they read.
const MOST_RESPELLINGS: usize = 256;
const MOST_BYTES: usize = 16 << 20;

/// With more aliases than this, [`as_json`] could expand a short text to a very long one.
const MOST_ALIASES: usize = 16;

/// A text of the same length and structure in standard YAML, so that its spans hold for the original.
/// Only a lone `-` and `\'` change their value, and no image or name has these.
pub(crate) fn respelled(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for _ in 0..MOST_RESPELLINGS.min(MOST_BYTES / text.len().max(1)) {
        let Some((at, new)) = respelling(&text) else { break };
        text.to_mut().replace_range(at..at + new.len(), &new);
    }
    text
}

/// What to write over the first error, and where.
fn respelling(text: &str) -> Option<(usize, String)> {
    let mut events =
        tree::parser(text).take_while(|event| !matches!(event, Ok((Event::DocumentEnd, _))));
    let error = events.find_map(Result::err)?;
    let at = error.marker().byte_offset()?;
    let (before, rest) = text.split_at_checked(at)?;
    let (at, new) = match error.kind() {
        ErrorKind::PlainScalarStartsWithDashFlowIndicator if rest.starts_with('-') => {
            (at, "_".to_owned())
        }
        ErrorKind::CommentNotSeparated
        | ErrorKind::InvalidTrailingDoubleQuotedScalar
        | ErrorKind::InvalidTrailingSingleQuotedScalar
            if rest.starts_with('#') =>
        {
            (at, " ".repeat(rest.find(['\r', '\n']).unwrap_or(rest.len())))
        }
        ErrorKind::UnknownQuotedScalarEscape => (at, without_escaped_apostrophes(rest)),
        ErrorKind::TabInBlockIndentation if in_flow(before) => {
            let indent = before.trim_end_matches([' ', '\t']).len();
            (indent, " ".repeat(at - indent))
        }
        _ => return None,
    };
    (!text[at..].starts_with(&new)).then_some((at, new))
}

/// Whether a text ends inside a flow collection, where indentation means nothing.
fn in_flow(text: &str) -> bool {
    let error = tree::parser(text.trim_end()).find_map(Result::err);
    error.is_some_and(|error| matches!(error.kind(), ErrorKind::UnclosedFlowCollection { .. }))
}

/// The double-quoted scalar that `text` begins with, with `\/` for each `\'`.
fn without_escaped_apostrophes(text: &str) -> String {
    let (mut scalar, mut is_escaped) = (String::new(), false);
    for character in text.chars() {
        if character == '"' && !is_escaped && !scalar.is_empty() {
            break;
        }
        scalar.push(if is_escaped && character == '\'' { '/' } else { character });
        is_escaped = !is_escaped && character == '\\';
    }
    scalar
}

/// The document as libyaml reads it, of which Go's reader is a port. That tells its workloads, but not
/// where their images stand. JSON has no merge keys, so a document with one gives `None`.
pub(super) fn as_json(text: &str) -> Option<String> {
    if text.contains('&') && text.matches('*').count() > MOST_ALIASES {
        return None;
    }
    let document = serde_yaml::Deserializer::from_str(text).next()?;
    let json = serde_json::Value::deserialize(document).ok()?.to_string();
    (!json.contains("\"<<\":")).then_some(json)
}
