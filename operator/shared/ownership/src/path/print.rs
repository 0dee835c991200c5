//! Prints paths in this crate's notation, which can be parsed back, and in the API server's.

use std::fmt::{self, Write};

use crate::{Element, Literal};

/// Prints an element so that [`super::parse`] reads it back unchanged.
pub(super) fn write_element(f: &mut impl Write, element: &Element) -> fmt::Result {
    match element {
        Element::Field(name) if needs_no_quotes(name) => write!(f, ".{name}"),
        Element::Field(name) => {
            f.write_char('[')?;
            write_quoted_name(f, name)?;
            f.write_char(']')
        }
        Element::Key(key) => {
            f.write_char('[')?;
            for (index, (name, value)) in key.fields().enumerate() {
                if index > 0 {
                    f.write_char(',')?;
                }
                if key_field_needs_no_quotes(name) {
                    f.write_str(name)?;
                } else {
                    write_quoted_name(f, name)?;
                }
                write!(f, "={value}")?;
            }
            f.write_char(']')
        }
        Element::Value(value) => write!(f, "[={value}]"),
        Element::Index(index) => write!(f, "[{index}]"),
    }
}

/// Whether a character ends an unquoted name.
pub(super) fn ends_name(character: char) -> bool {
    matches!(character, '.' | '[' | ']' | '{' | '}' | '\'' | '"' | '\\')
        || character.is_whitespace()
        || character.is_control()
}

/// Whether the parser reads a name back unchanged if it is written without quotes.
pub(crate) fn needs_no_quotes(name: &str) -> bool {
    !name.is_empty() && name != "*" && !name.chars().any(ends_name)
}

/// The same for the name before `=` in brackets, where more characters have a meaning.
fn key_field_needs_no_quotes(name: &str) -> bool {
    needs_no_quotes(name) && !name.contains(['=', ',', '?'])
}

fn write_quoted_name(f: &mut impl Write, name: &str) -> fmt::Result {
    f.write_char('\'')?;
    for character in name.chars() {
        if matches!(character, '\'' | '\\') {
            f.write_char('\\')?;
        }
        f.write_char(character)?;
    }
    f.write_char('\'')
}

/// Prints an element as in `details.causes[].field` of a conflict.
pub(super) fn write_api_element(f: &mut impl Write, element: &Element) -> fmt::Result {
    match element {
        Element::Field(name) => write!(f, ".{name}"),
        Element::Key(key) => {
            f.write_char('[')?;
            for (index, (name, value)) in key.fields().enumerate() {
                let comma = if index > 0 { "," } else { "" };
                write!(f, "{comma}{name}=")?;
                write_api_literal(f, value)?;
            }
            f.write_char(']')
        }
        Element::Value(value) => {
            f.write_str("[=")?;
            write_api_literal(f, value)?;
            f.write_char(']')
        }
        Element::Index(index) => write!(f, "[{index}]"),
    }
}

/// Prints strings like Go's `%q`, which differs from JSON in its escapes for control characters.
fn write_api_literal(f: &mut impl Write, literal: &Literal) -> fmt::Result {
    let Literal::Text(text) = literal else { return write!(f, "{literal}") };

    f.write_char('"')?;
    for character in text.chars() {
        match character {
            '"' | '\\' => write!(f, "\\{character}")?,
            '\n' => f.write_str("\\n")?,
            '\r' => f.write_str("\\r")?,
            '\t' => f.write_str("\\t")?,
            '\u{7}' => f.write_str("\\a")?,
            '\u{8}' => f.write_str("\\b")?,
            '\u{b}' => f.write_str("\\v")?,
            '\u{c}' => f.write_str("\\f")?,
            character if character.is_ascii_control() => {
                write!(f, "\\x{:02x}", u32::from(character))?;
            }
            character => f.write_char(character)?,
        }
    }
    f.write_char('"')
}
