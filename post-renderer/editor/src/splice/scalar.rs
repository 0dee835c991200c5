//! Formats a value as one line of YAML that all parsers read the same way.
//!
//! Parsers guess the type of an unquoted scalar, and they guess differently: `1.10` is a number,
//! and for Helm `no` is a boolean. So a string is written without quotes only if none could mistake
//! it for something else.

use std::fmt::Write as _;

use serde_json::Value;

/// How a scalar is quoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    /// Unquoted if that is safe, otherwise double-quoted.
    Plain,
    Single,
    Double,
}

/// Formats `value`. A string gets double quotes if `style` cannot express it, and any other value
/// is written as JSON.
pub(crate) fn to_yaml(value: &Value, style: Style) -> String {
    match (value.as_str(), style) {
        (Some(text), Style::Plain) if needs_no_quotes(text) => text.to_owned(),
        (Some(text), Style::Single) if !text.contains(needs_escape) => {
            format!("'{}'", text.replace('\'', "''"))
        }
        _ => to_json(value),
    }
}

/// Formats a value as JSON, whose escapes are valid YAML and keep a JSON document valid. YAML needs
/// more characters escaped than JSON does.
fn to_json(value: &Value) -> String {
    let mut json = String::new();
    for character in value.to_string().chars() {
        if needs_escape(character) {
            // Writing to a String cannot fail.
            let _ = write!(json, "\\u{:04x}", u32::from(character));
        } else {
            json.push(character);
        }
    }
    json
}

/// Whether YAML forbids the character unless it is escaped, or may take it for a line break.
fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Words that some YAML parser does not read as a string.
const RESERVED_WORDS: [&str; 13] =
    ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "nan", "inf", "infinity", "none"];

/// Whether every YAML parser reads `value` unquoted as the same string, in block and flow style.
/// Errs on the side of quoting.
pub(super) fn needs_no_quotes(value: &str) -> bool {
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:@".contains(&byte);
    if value.is_empty() || value.ends_with(':') || !value.bytes().all(is_safe) {
        return false;
    }

    match value.as_bytes()[0] {
        b'a'..=b'z' | b'A'..=b'Z' => {
            !RESERVED_WORDS.iter().any(|word| word.eq_ignore_ascii_case(value))
        }
        b'0'..=b'9' => value.bytes().any(rules_out_number_and_timestamp),
        _ => false,
    }
}

/// Numbers and timestamps contain only digits, `.:-_`, and a few letters: those of hex, octal and
/// binary numbers, of exponents, and a timestamp's T and Z.
fn rules_out_number_and_timestamp(byte: u8) -> bool {
    let is_other_letter = byte.is_ascii_alphabetic() && !b"abcdefotxzABCDEFOTXZ".contains(&byte);
    is_other_letter || matches!(byte, b'/' | b'@')
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("ghcr.io/acme/web:1.4.2", "ghcr.io/acme/web:1.4.2")]
    #[case("nginx", "nginx")]
    #[case("localhost:5000/web:v1", "localhost:5000/web:v1")]
    #[case("10.0.0.1:5000/web", "10.0.0.1:5000/web")]
    #[case("1password:2", "1password:2")]
    #[case("web@sha256:00ff", "web@sha256:00ff")]
    #[case("1.10", "\"1.10\"")]
    #[case("1e3", "\"1e3\"")]
    #[case("0o17", "\"0o17\"")]
    #[case("0x1f", "\"0x1f\"")]
    #[case("12:30:45", "\"12:30:45\"")]
    #[case("2001-12-14", "\"2001-12-14\"")]
    #[case("1_000", "\"1_000\"")]
    #[case("yes", "\"yes\"")]
    #[case("Y", "\"Y\"")]
    #[case("OFF", "\"OFF\"")]
    #[case("null", "\"null\"")]
    #[case("NaN", "\"NaN\"")]
    #[case(".inf", "\".inf\"")]
    #[case("-", "\"-\"")]
    #[case("web:", "\"web:\"")]
    #[case("a b", "\"a b\"")]
    #[case("a: b", "\"a: b\"")]
    #[case("a #b", "\"a #b\"")]
    #[case("a,b", "\"a,b\"")]
    #[case("*web", "\"*web\"")]
    #[case("!web", "\"!web\"")]
    #[case("a\"b\\c", "\"a\\\"b\\\\c\"")]
    fn a_string_is_quoted_only_if_a_parser_could_misread_it(
        #[case] value: &str,
        #[case] expected: &str,
    ) {
        assert_eq!(to_yaml(&value.into(), Style::Plain), expected);
    }

    #[test]
    fn single_quotes_are_doubled() {
        assert_eq!(to_yaml(&"it's".into(), Style::Single), "'it''s'");
    }

    #[rstest]
    #[case("web:1", true)]
    #[case("", false)]
    #[case(" web:1", false)]
    #[case("web:1\n", false)]
    #[case("web\u{7}", false)]
    #[case("web\u{85}x", false)]
    #[case("web\u{2028}x", false)]
    fn an_image_with_spaces_or_control_characters_is_not_writable(
        #[case] value: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(belay_workload::image::is_writable(value), expected);
    }
}
