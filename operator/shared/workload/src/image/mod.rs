//! Image references: repository, tag and digest.
//!
//! References are written into workloads as the user spelled them, and normalized only for
//! comparison. `nginx:1.27` gets no host, but has the same repository as
//! `docker.io/library/nginx:1.28`.

mod compare;
mod digest;
mod reference;
mod repository;

pub use self::{
    compare::{
        has_same_repository, identifies, is_pinned_as, is_same_product, is_same_version,
        is_satisfied_by, is_spelled_as, is_tag_pinned_as, may_be_stored_as,
    },
    digest::{digest_of, has_digest, split_digest, with_digest, without_digest},
    reference::{ImageRef, is_digest},
    repository::{Repository, is_tag},
};
use crate::text::excerpt;

/// An invalid image reference, or an invalid part of one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {text:?} as {expected}: {problem}")]
pub struct InvalidImage {
    expected: &'static str,
    text: String,
    problem: &'static str,
}

impl InvalidImage {
    fn new(expected: &'static str, text: &str, problem: &'static str) -> Self {
        Self { expected, text: excerpt(text), problem }
    }

    /// The problem, without the offending text.
    pub fn problem(&self) -> &'static str {
        self.problem
    }
}

/// Whether `value` is one line of printable text. Anything else is never written as an image, even
/// if the live object has it.
pub fn is_writable(value: &str) -> bool {
    !value.is_empty() && value.trim() == value && value.chars().all(is_printable)
}

fn is_printable(character: char) -> bool {
    let is_line_break = matches!(character, '\u{85}' | '\u{2028}' | '\u{2029}');
    let is_byte_order_mark = character == '\u{feff}';
    let is_noncharacter = matches!(character, '\u{fffe}' | '\u{ffff}');

    !(character.is_control() || is_line_break || is_byte_order_mark || is_noncharacter)
}
