//! Sanitizes untrusted text for a terminal. It could otherwise move the cursor, change colours, or
//! hide or reorder the text around it.

use std::borrow::Cow;

/// Returns the text as one line. Newlines and tabs become spaces, and control characters are
/// escaped.
pub fn line(text: &str) -> Cow<'_, str> {
    if !text.chars().any(is_harmful) {
        return Cow::Borrowed(text);
    }

    // Leave room for a few escapes.
    let mut clean = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        push_escaped(character, &mut clean);
    }
    Cow::Owned(clean)
}

/// Returns the first line of the text, with `…` if more follows.
pub fn cell(text: &str) -> Cow<'_, str> {
    let text = text.trim_end_matches(['\r', '\n']);
    match text.split_once('\n') {
        Some((first, _)) => Cow::Owned(format!("{}…", line(first.trim_end_matches('\r')))),
        None => line(text),
    }
}

/// Matches C0 and C1 controls, bidirectional controls, line separators and the byte order mark.
fn is_harmful(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{061c}'
                | '\u{200e}' | '\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2066}'..='\u{2069}'
                | '\u{feff}'
        )
}

fn push_escaped(character: char, clean: &mut String) {
    match character {
        '\n' | '\t' => clean.push(' '),
        '\r' => clean.push_str("\\r"),
        // Caret notation, in which the escape character is `^[`.
        '\0'..='\u{1f}' => {
            clean.push('^');
            clean.push(char::from(u8::try_from(u32::from(character)).unwrap_or_default() + b'@'));
        }
        '\u{7f}' => clean.push_str("^?"),
        _ if is_harmful(character) => clean.extend(character.escape_unicode()),
        _ => clean.push(character),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("plain", "plain")]
    #[case("red \u{1b}[31m", "red ^[[31m")]
    #[case("over\rwritten", "over\\rwritten")]
    #[case("two\nlines\tand", "two lines and")]
    #[case("bell\u{7} back\u{8} del\u{7f}", "bell^G back^H del^?")]
    #[case("c1 \u{9b}31m", "c1 \\u{9b}31m")]
    #[case("bidi \u{202e}gnp", "bidi \\u{202e}gnp")]
    #[case("grüße ✔", "grüße ✔")]
    fn control_characters_are_escaped(#[case] text: &str, #[case] expected: &str) {
        assert_eq!(line(text), expected);
    }

    #[rstest]
    #[case("one", "one")]
    #[case("one\n", "one")]
    #[case("one\r\ntwo", "one…")]
    #[case("\u{1b}\ntwo", "^[…")]
    fn a_cell_ends_with_the_first_line(#[case] text: &str, #[case] expected: &str) {
        assert_eq!(cell(text), expected);
    }

    proptest! {
        #[test]
        fn sanitized_text_has_no_harmful_character(text in any::<String>()) {
            prop_assert!(!line(&text).chars().any(is_harmful));
            prop_assert!(!cell(&text).chars().any(is_harmful));
        }
    }
}
