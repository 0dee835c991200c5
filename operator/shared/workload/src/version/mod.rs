//! Versions: matching release tags, parsing and ordering their versions, and deriving image tags.

mod compare;
mod id;
mod number;
mod parse;
mod pattern;
mod range;
mod rank;
pub mod suffix;
mod suffix_form;
mod template;
mod words;

pub use self::{
    compare::{Numbering, Version, is_plain},
    id::{APPLICATION_REVISION, VersionId, is_same_tag},
    number::NumberKind,
    parse::TagParts,
    pattern::TagPattern,
    range::Range,
    rank::{Rank, TagKind},
    suffix_form::SuffixForm,
    template::{Placeholder, TagTemplate, possible_tags},
};
use crate::text::excerpt;

/// An invalid pattern, template or range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {text:?} as {expected}: {problem}")]
pub struct InvalidRule {
    expected: &'static str,
    text: String,
    problem: String,
}

impl InvalidRule {
    fn new(expected: &'static str, text: &str, problem: impl Into<String>) -> Self {
        Self { expected, text: excerpt(text), problem: problem.into() }
    }

    /// The problem, without the offending text.
    pub fn problem(&self) -> &str {
        &self.problem
    }
}

/// The longest text of a pattern, template or range.
const MAX_RULE_LENGTH: usize = 200;

/// Implements `Display` with the text that a rule was parsed from.
macro_rules! display_as_text {
    ($name:ident) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(&self.text)
            }
        }
    };
}

use display_as_text;
