//! What a person has said about a version: the annotations `approved` and `rejected` of Releases.
//!
//! They are on Releases because a chart or `kubectl rollout undo` could bring an old one back to a workload.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, limits};
use serde::{Deserialize, Serialize};

use crate::{
    history::{images, last_activation},
    text,
};

/// Lets a Release start once, with exactly these images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approved {
    pub by: String,
    pub images: Vec<String>,
    /// The ordinal of the activation that it permits.
    pub ordinal: i64,
    /// Whether it may start outside a window.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub now: bool,
}

impl Approved {
    /// An approval of the Release as it is now.
    pub fn new(release: &Release, by: &str, now: bool) -> Self {
        let ordinal = last_activation(release).map_or(1, |last| last.ordinal.saturating_add(1));
        Self { by: by.to_owned(), images: pinned_images(release), ordinal, now }
    }

    /// The stored one. One that cannot be read approves nothing.
    pub fn of(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        let text = annotation(release, prefix, AnnotationKey::Approved)?;
        let read: Self = serde_json::from_str(text).ok()?;
        Some(Self { by: text::one_line(&read.by, limits::PRINCIPAL)?, ..read })
    }

    /// Whether it is unused, and the Release still has the images that the person was shown.
    pub fn is_valid_for(&self, release: &Release) -> bool {
        !self.images.is_empty() && *self == Self::new(release, &self.by, self.now)
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// A Release's distinct images, each with its digest if that is known.
pub fn pinned_images(release: &Release) -> Vec<String> {
    let all = images(release).iter().map(|image| match &image.digest {
        Some(digest) if !image.asked.contains('@') => format!("{}@{digest}", image.asked),
        _ => image.asked.clone(),
    });
    let mut all: Vec<_> = all.collect();
    all.sort();
    all.dedup();
    all
}

/// One line of the annotation `rejected`: `v2.0.0 by alice`. Every line rejects its first word, so that
/// no edit can make the others unreadable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rejected<'a> {
    pub tag: &'a str,
    pub by: &'a str,
}

impl<'a> Rejected<'a> {
    /// The rejections that this Release holds. They are about any version of its target, because one that
    /// waits for its age has no Release, and people may not create any.
    pub fn all(
        release: &'a Release,
        prefix: &AnnotationPrefix,
    ) -> impl Iterator<Item = Self> + use<'a> {
        let text = annotation(release, prefix, AnnotationKey::Rejected).unwrap_or_default();
        text.lines().map(str::trim).filter(|line| !line.is_empty()).map(|line| {
            let (tag, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
            Self { tag, by: rest.trim().strip_prefix("by ").unwrap_or("a person") }
        })
    }

    /// `None` if there are none.
    pub fn to_annotation(all: impl IntoIterator<Item = Self>) -> Option<String> {
        let lines: Vec<_> =
            all.into_iter().map(|one| format!("{} by {}", one.tag, one.by)).collect();
        (!lines.is_empty()).then(|| lines.join("\n"))
    }
}

fn annotation<'r>(
    release: &'r Release,
    prefix: &AnnotationPrefix,
    key: AnnotationKey,
) -> Option<&'r str> {
    release.metadata.annotations.as_ref()?.get(&prefix.key(key)).map(String::as_str)
}
