//! The annotation `rejected` of a Release, which lists the versions that a person has refused.
//!
//! It is not on the workload, where a chart or `kubectl rollout undo` could bring back an old
//! value.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};

use crate::annotations::annotation;

/// One line of the annotation `rejected`: `v2.0.0 by alice`. The first word of a line is the
/// rejected tag, whatever follows, so a badly edited line cannot make the other lines unreadable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rejected<'a> {
    pub tag: &'a str,
    pub by: &'a str,
}

impl<'a> Rejected<'a> {
    /// The rejections that are stored on this Release. They may name any version of its target,
    /// because a version that waits for `min-age` has no Release of its own yet, and users may not
    /// create Releases.
    pub fn all_from_release(
        release: &'a Release,
        prefix: &AnnotationPrefix,
    ) -> impl Iterator<Item = Self> + use<'a> {
        let text =
            annotation(&release.metadata, prefix, AnnotationKey::Rejected).unwrap_or_default();
        text.lines().map(str::trim).filter(|line| !line.is_empty()).map(Self::parse)
    }

    fn parse(line: &'a str) -> Self {
        let (tag, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let by = rest.trim().strip_prefix("by ").unwrap_or("a person");
        Self { tag, by }
    }

    /// The annotation's value, or `None` if there are no rejections.
    pub fn to_annotation(rejections: impl IntoIterator<Item = Self>) -> Option<String> {
        let lines: Vec<_> = rejections
            .into_iter()
            .map(|rejected| format!("{} by {}", rejected.tag, rejected.by))
            .collect();
        if lines.is_empty() { None } else { Some(lines.join("\n")) }
    }
}
