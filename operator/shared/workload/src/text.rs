//! Small tests of text that several of this crate's parsers need.

use belay_api::{limits, names::is_dns1123_subdomain};

/// The most characters of a user's text that an error quotes.
const MAX_EXCERPT_LENGTH: usize = 100;
const MAX_DNS_LABEL_LENGTH: usize = 63;

/// Shortens a user's text, so that an error can quote it.
pub(crate) fn excerpt(text: &str) -> String {
    limits::clip(text, MAX_EXCERPT_LENGTH)
}

/// Whether `text` is a DNS-1123 label, as the name of a container or a group must be.
pub fn is_dns_label(text: &str) -> bool {
    text.len() <= MAX_DNS_LABEL_LENGTH && !text.contains('.') && is_dns1123_subdomain(text)
}

/// Whether `text` has nothing but digits. Parsing it would also accept a leading `+`.
pub(crate) fn has_only_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether `text` has nothing but lower-case hex digits.
pub(crate) fn has_only_hex_digits(text: &str) -> bool {
    text.chars().all(is_hex_digit)
}

/// Whether `character` is a hex digit in lower case, as commits and digests are written.
pub(crate) fn is_hex_digit(character: char) -> bool {
    matches!(character, '0'..='9' | 'a'..='f')
}

pub(crate) fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_digit())
}

pub(crate) fn has_space_or_control(text: &str) -> bool {
    text.chars().any(|character| character.is_whitespace() || character.is_control())
}
