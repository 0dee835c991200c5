//! Describes what is wrong with one annotation.

use std::fmt;

use crate::text::excerpt;

/// An invalid or missing annotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnnotationProblem {
    /// The full key, including the prefix.
    pub key: String,
    /// The truncated value, or `None` if the annotation is missing.
    pub value: Option<String>,
    pub problem: String,
}

impl AnnotationProblem {
    pub fn new(key: String, value: Option<&str>, problem: impl Into<String>) -> Self {
        Self { key, value: value.map(excerpt), problem: problem.into() }
    }
}

/// Formats as `belay.dev/bake: "5 minutes": expected …`.
impl fmt::Display for AnnotationProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{}: {value:?}: {}", self.key, self.problem),
            None => write!(f, "{}: {}", self.key, self.problem),
        }
    }
}
