//! Versions: which release tags count, what their version is, which image tag belongs to them, and
//! which of two is higher.

mod order;
mod parse;
mod pattern;
mod range;
pub(crate) mod suffix;
mod template;

pub use self::{
    order::Rank,
    parse::Version,
    pattern::TagPattern,
    range::Range,
    template::{TagTemplate, possible_tags},
};
pub(crate) use self::{parse::TagParts, template::Placeholder};

/// Text that is no pattern, template or range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {text:?} as {what}: {problem}")]
pub struct InvalidRule {
    what: &'static str,
    text: String,
    problem: String,
}

impl InvalidRule {
    fn new(what: &'static str, text: &str, problem: impl Into<String>) -> Self {
        Self { what, text: belay_api::limits::clip(text, 100), problem: problem.into() }
    }

    /// What is wrong, without the text.
    pub fn problem(&self) -> &str {
        &self.problem
    }
}

/// The longest pattern, template or range that is read.
const MAX_RULE: usize = 200;

/// Prints a rule as the string it was made from.
macro_rules! text_rule {
    ($name:ident) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(&self.text)
            }
        }
    };
}

use text_rule;
