//! Parses a path as a user types it, such as `spec.containers[name=app].image`.
//!
//! The syntax is a part of kubectl's JSONPath, plus the notation for list items that the API server
//! uses in its messages about conflicts. So users can paste a path from either.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Segment, print::ends_name};
use crate::{Element, Literal, element::Key, problem::truncate};

/// Size limit of a query, in bytes.
pub const MAX_PATH_BYTES: usize = 64 * 1024;

/// Limit on the segments of a query. The API server accepts no object that is nested this deeply.
pub const MAX_SEGMENTS: usize = 128;

/// A syntax error in a path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read the field path {path:?} at byte {at}")]
pub struct PathError {
    /// The path, truncated if it is long.
    pub path: String,
    /// The byte offset of the error.
    pub at: usize,
    /// The cause.
    #[source]
    pub problem: PathProblem,
}

/// The cause of a syntax error in a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PathProblem {
    /// The path is empty.
    #[error("the path is empty")]
    Empty,
    /// The path is longer than [`MAX_PATH_BYTES`].
    #[error("the path is longer than {MAX_PATH_BYTES} bytes")]
    TooLong,
    /// The path has more than [`MAX_SEGMENTS`] segments.
    #[error("the path has more than {MAX_SEGMENTS} segments")]
    TooManySegments,
    /// Unbalanced `{` and `}`.
    #[error("the braces around the path do not match")]
    Braces,
    /// A dot without a name after it.
    #[error("a name is missing")]
    NoName,
    /// `..`, which is not supported.
    #[error("recursive descent (..) is not supported: name each field, or use [*]")]
    RecursiveDescent,
    /// `[?(…)]`, which is not supported.
    #[error("filters are not supported: write [name=app] for the item whose name is app")]
    Filter,
    /// An unclosed bracket or quote.
    #[error("a bracket or quote is not closed")]
    Unclosed,
    /// A bare word in brackets, such as `[app]`.
    #[error(
        "this is not a valid item: write ['key'] for a field, [name=app] or [0] for an item, \
         [=\"v\"] for a member of a set, [*] for all"
    )]
    NoItem,
    /// A key field without a value, such as `[name=]`.
    #[error("a value is missing")]
    NoValue,
    /// A value in quotes, brackets or braces is not valid JSON.
    #[error("the value is not valid JSON")]
    BadValue,
    /// A repeated key field, such as `[a=1,a=2]`.
    #[error("a key field is named twice")]
    DuplicateKey,
    /// Any other unexpected character.
    #[error("a dot or a bracket is expected here")]
    Unexpected,
}

/// Parses a query. The result has at least one segment.
pub(super) fn query(text: &str) -> Result<Vec<Segment>, PathError> {
    if text.len() > MAX_PATH_BYTES {
        let problem = PathProblem::TooLong;
        return Err(PathError { path: truncate(text), at: MAX_PATH_BYTES, problem });
    }

    let mut parser = Parser { text, position: 0 };
    parser.parse_path().map_err(|problem| PathError {
        path: truncate(text),
        at: parser.position,
        problem,
    })
}

struct Parser<'a> {
    text: &'a str,
    /// The byte offset of the next character. After an error, it is the offset of that error.
    position: usize,
}

impl<'a> Parser<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.position..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    /// Consumes the next character if it is the expected one.
    fn eat(&mut self, expected: char) -> bool {
        let is_next = self.rest().starts_with(expected);
        if is_next {
            self.position += expected.len_utf8();
        }
        is_next
    }

    fn expect(&mut self, expected: char, problem: PathProblem) -> Result<(), PathProblem> {
        if self.eat(expected) { Ok(()) } else { Err(problem) }
    }

    fn skip_spaces(&mut self) {
        self.position += self.rest().len() - self.rest().trim_start().len();
    }

    fn parse_path(&mut self) -> Result<Vec<Segment>, PathProblem> {
        self.skip_spaces();
        let has_braces = self.eat('{');
        self.skip_spaces();

        let mut segments = Vec::new();
        while let Some(segment) = self.parse_segment(segments.is_empty())? {
            segments.push(segment);
            if segments.len() > MAX_SEGMENTS {
                return Err(PathProblem::TooManySegments);
            }
        }

        self.skip_spaces();
        if has_braces {
            self.expect('}', PathProblem::Braces)?;
            self.skip_spaces();
        }

        match self.peek() {
            None if segments.is_empty() => Err(PathProblem::Empty),
            None => Ok(segments),
            Some('}') => Err(PathProblem::Braces),
            Some(_) => Err(PathProblem::Unexpected),
        }
    }

    /// Parses the next segment, if one follows. Only the first name may lack its dot.
    fn parse_segment(&mut self, is_first: bool) -> Result<Option<Segment>, PathProblem> {
        let has_dot = self.eat('.');
        let segment = match self.peek() {
            Some('.') => return Err(PathProblem::RecursiveDescent),
            Some('[') => self.parse_bracket()?,
            _ if has_dot => self.parse_name()?,
            Some(next) if is_first && (next == '\\' || !ends_name(next)) => self.parse_name()?,
            _ => return Ok(None),
        };
        Ok(Some(segment))
    }

    /// Parses an unquoted name. A backslash escapes the next character, as in kubectl's JSONPath:
    /// `annotations.example\.com/x`.
    fn parse_name(&mut self) -> Result<Segment, PathProblem> {
        let start = self.position;
        let mut name = String::new();
        while let Some(character) = self.peek() {
            if character == '\\' {
                self.position += 1;
                let Some(escaped) = self.peek() else { return Err(PathProblem::NoName) };
                name.push(escaped);
                self.position += escaped.len_utf8();
            } else if ends_name(character) {
                break;
            } else {
                name.push(character);
                self.position += character.len_utf8();
            }
        }

        if name.is_empty() {
            return Err(PathProblem::NoName);
        }
        // An escaped `\*` is a field's name.
        if &self.text[start..self.position] == "*" {
            return Ok(Segment::All);
        }
        Ok(Segment::One(Element::field(&name)))
    }

    /// Parses `[]`, `[=value]`, `[a=1,b=2]`, `['name']`, `[*]` or `[0]`.
    fn parse_bracket(&mut self) -> Result<Segment, PathProblem> {
        self.expect('[', PathProblem::Unexpected)?;
        self.skip_spaces();
        if self.eat(']') {
            return Ok(Segment::One(Element::Key(Key::new([]))));
        }
        if self.eat('=') {
            let value = self.parse_value()?;
            self.expect(']', PathProblem::Unclosed)?;
            return Ok(Segment::One(Element::Value(value)));
        }

        self.parse_key_fields_or_word()
    }

    /// Parses `a=1,b=2]`, or a word that stands alone in the brackets. Both start with a name, so
    /// only the character after that name tells them apart.
    fn parse_key_fields_or_word(&mut self) -> Result<Segment, PathProblem> {
        let mut fields: Vec<(Box<str>, Literal)> = Vec::new();
        loop {
            self.skip_spaces();
            let start = self.position;
            let is_quoted = matches!(self.peek(), Some('\'' | '"'));
            let name = if is_quoted { self.parse_quoted()? } else { self.parse_key_name()? };
            self.skip_spaces();

            if !self.eat('=') {
                if self.peek().is_none() {
                    return Err(PathProblem::Unclosed);
                }
                if fields.is_empty()
                    && self.eat(']')
                    && let Some(segment) = segment_of_word(&name, is_quoted)
                {
                    return Ok(segment);
                }
                self.position = start;
                return Err(PathProblem::NoItem);
            }

            if fields.iter().any(|(earlier, _)| **earlier == *name) {
                self.position = start;
                return Err(PathProblem::DuplicateKey);
            }
            fields.push((name.into(), self.parse_value()?));

            if !self.eat(',') {
                self.expect(']', PathProblem::Unclosed)?;
                return Ok(Segment::One(Element::Key(Key::new(fields))));
            }
        }
    }

    /// Parses the unquoted name before `=`. If no `=` follows, it may be an index or `*`.
    fn parse_key_name(&mut self) -> Result<String, PathProblem> {
        if self.peek() == Some('?') {
            return Err(PathProblem::Filter);
        }

        let rest = self.rest();
        let end = rest.find(['=', ',', ']', '[', '\'', '"']).unwrap_or(rest.len());
        let name = rest[..end].trim_end();
        self.position += name.len();

        match (name, self.peek()) {
            ("", None) => Err(PathProblem::Unclosed),
            ("", Some(_)) => Err(PathProblem::NoItem),
            _ => Ok(name.to_owned()),
        }
    }

    /// Parses the value after `=`: JSON, a single-quoted string, or a bare word. A bare word is a
    /// string unless it is a number, `true`, `false` or `null`.
    fn parse_value(&mut self) -> Result<Literal, PathProblem> {
        self.skip_spaces();
        let value = match self.peek() {
            None => return Err(PathProblem::Unclosed),
            Some('\'') => Literal::Text(self.parse_quoted()?.into()),
            Some('"' | '{' | '[') => Literal::from_value(&self.parse_json::<Value>()?),
            Some(_) => {
                let rest = self.rest();
                let end = rest.find([',', ']']).ok_or(PathProblem::Unclosed)?;
                let word = rest[..end].trim_end();
                if word.is_empty() {
                    return Err(PathProblem::NoValue);
                }
                self.position += word.len();
                Literal::from_json(word).unwrap_or_else(|| word.into())
            }
        };
        self.skip_spaces();
        Ok(value)
    }

    /// Parses a JSON string, or a string in single quotes in which a backslash escapes the next
    /// character.
    fn parse_quoted(&mut self) -> Result<String, PathProblem> {
        if self.peek() == Some('"') {
            return self.parse_json();
        }

        let mut text = String::new();
        // Skip the opening quote.
        let mut chars = self.rest().char_indices().skip(1);
        while let Some((index, character)) = chars.next() {
            match character {
                '\'' => {
                    self.position += index + 1;
                    return Ok(text);
                }
                '\\' => match chars.next() {
                    Some((_, escaped)) => text.push(escaped),
                    None => break,
                },
                _ => text.push(character),
            }
        }
        Err(PathProblem::Unclosed)
    }

    /// Parses one JSON value.
    fn parse_json<T: DeserializeOwned>(&mut self) -> Result<T, PathProblem> {
        let mut values = serde_json::Deserializer::from_str(self.rest()).into_iter::<T>();
        match values.next() {
            Some(Ok(value)) => {
                self.position += values.byte_offset();
                Ok(value)
            }
            Some(Err(error)) if error.is_eof() => Err(PathProblem::Unclosed),
            _ => Err(PathProblem::BadValue),
        }
    }
}

/// Interprets a word that stands alone in brackets: a quoted name, `*` or an index.
fn segment_of_word(word: &str, is_quoted: bool) -> Option<Segment> {
    if is_quoted {
        return Some(Segment::One(Element::field(word)));
    }
    if word == "*" {
        return Some(Segment::All);
    }
    word.parse().ok().map(|index| Segment::One(Element::Index(index)))
}
