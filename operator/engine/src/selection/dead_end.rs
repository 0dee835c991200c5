//! Notices that no tag of a registry will ever follow the running one.
//!
//! For example, the publisher may have replaced the suffix `alpine3.20` with `alpine3.21`. The
//! target would then look up to date forever. Each message names the setting that would work.

use std::collections::BTreeSet;

use belay_api::{annotations::AnnotationKey, limits};

use super::{
    Obstacle,
    gates::{Gates, MAX_IMAGE_TAG, Ranked},
    running::Mismatch,
    shape::{Difference, Shape},
};
use crate::version::{TagParts, Version};

/// A version above the running one, whose tag has another suffix.
struct NewerVariant<'a> {
    tag: &'a str,
    version: &'a Version,
    difference: Difference,
}

impl Gates<'_> {
    /// Why a target without any update will never get one, if that is so. `tags` are sorted, best
    /// first.
    pub(super) fn find_dead_end(&self, tags: &[Ranked<'_>]) -> Option<Obstacle> {
        let shape = self.running.shape.as_ref()?;
        // An image without a tag means `latest`.
        let tag = limits::clip(self.context.running.image_tag.unwrap_or("latest"), MAX_IMAGE_TAG);
        let Some(version) = &self.running.rank.version else {
            return Some(Obstacle::NoNextTag(self.describe_missing_version(&tag)));
        };

        if self.is_range_within_tag(version, shape, tags) {
            return Some(Obstacle::NoNextTag(format!(
                "no other tag like {tag} can be in the range, so its new images are never \
                 deployed; to follow them, {}",
                self.how_to_follow(&tag)
            )));
        }

        if let Some(obstacle) = self.find_retired_suffix(&tag, version, tags) {
            return Some(obstacle);
        }
        if tags.iter().any(|listed| listed.mismatch.is_none()) {
            return None;
        }

        let key = self.key(AnnotationKey::TagPattern);
        Some(Obstacle::ProbablyNoNextTag(format!(
            "the repository has no tag that can follow {tag}; check its name and {key}"
        )))
    }

    fn describe_missing_version(&self, tag: &str) -> String {
        if self.runs_commit() {
            return format!(
                "the repository has no tag that can follow {tag}, because commits have no order; \
                 push a tag such as main too and {}, or number the builds and set {} to a form \
                 such as main-{{commit}}-{{version}}",
                self.how_to_follow("main"),
                self.key(AnnotationKey::TagPattern)
            );
        }
        format!(
            "the repository has no tag that can follow {tag}; correct {} or {}, or to follow new \
             images of {tag}, {}",
            self.key(AnnotationKey::Range),
            self.key(AnnotationKey::TagPattern),
            self.how_to_follow(tag)
        )
    }

    /// Tells the user how to follow `tag` as a fixed tag.
    fn how_to_follow(&self, tag: &str) -> String {
        let settings = self.settings;
        let rules = [
            (AnnotationKey::Range, settings.range.is_some()),
            (AnnotationKey::TagPattern, settings.has_tag_pattern),
            (AnnotationKey::TagTemplate, settings.tag_template.is_some()),
        ];
        let keys: Vec<_> =
            rules.into_iter().filter(|(_, is_set)| *is_set).map(|(key, _)| self.key(key)).collect();
        let repo = self.key(AnnotationKey::Repo);
        format!("set {repo} to {}:{tag} and remove {}", settings.repo, keys.join(" and "))
    }

    /// Whether the range asks for the releases within a short tag, as `^16` does for `16-alpine`.
    fn is_range_within_tag(&self, running: &Version, shape: &Shape, tags: &[Ranked<'_>]) -> bool {
        let Some(range) = &self.settings.range else { return false };
        let major = running.major();
        let minor = running.number(1);
        // Some projects give their releases only two numbers.
        let has_longer_tags =
            tags.iter().any(|listed| listed.mismatch == Some(Mismatch::Shape(Difference::Length)));
        let (short_tag, next) = match shape.number_count() {
            1 => (format!("{major}"), format!("{}.0.0", major.saturating_add(1))),
            2 if has_longer_tags => {
                (format!("{major}.{minor}"), format!("{major}.{}.0", minor.saturating_add(1)))
            }
            _ => return false,
        };

        // The range must end before the next such tag, and contain an early or a late release
        // within this one. `.1` and `.999` stand for those two releases.
        let contains =
            |text: &str| Version::parse(text).is_some_and(|version| range.contains(&version));
        !contains(&next)
            && (contains(&format!("{short_tag}.1")) || contains(&format!("{short_tag}.999")))
    }

    /// Finds newer versions that exist only with another suffix than the running tag's.
    fn find_retired_suffix(
        &self,
        tag: &str,
        running: &Version,
        tags: &[Ranked<'_>],
    ) -> Option<Obstacle> {
        let newer: Vec<_> =
            tags.iter().filter_map(|listed| self.newer_variant(listed, running)).collect();
        // The variants of `Difference` are ordered from the smallest to the largest.
        let closest = newer.iter().min_by_key(|variant| variant.difference)?;

        let parts = TagParts::parse(closest.tag)?;
        let key = if self.settings.has_tag_pattern {
            AnnotationKey::TagPattern
        } else {
            AnnotationKey::TagTemplate
        };
        let message = format!(
            "newer versions such as {} have no tag like {tag}; to follow them, set {} to \
             {}{{version}}{}, or set the image yourself once",
            closest.tag,
            self.key(key),
            parts.prefix,
            parts.suffix
        );

        // Publishers push the variants of one version one after the other. But they retire a base
        // image by raising its number, as from `alpine3.20` to `alpine3.21`.
        let versions: BTreeSet<_> =
            newer.iter().map(|variant| variant.version.to_semver()).collect();
        let is_certain = versions.len() > 1 || closest.difference == Difference::VariantNumber;
        if is_certain {
            Some(Obstacle::NoNextTag(message))
        } else {
            Some(Obstacle::ProbablyNoNextTag(message))
        }
    }

    fn newer_variant<'a>(
        &self,
        listed: &'a Ranked<'_>,
        running: &Version,
    ) -> Option<NewerVariant<'a>> {
        let Some(Mismatch::Shape(difference)) = listed.mismatch else { return None };
        if !matches!(difference, Difference::Variant | Difference::VariantNumber) {
            return None;
        }

        let version = listed.rank.version.as_ref()?;
        let is_newer = version > running && !version.has_same_numbers_or_is_commit(running);
        if !is_newer || self.is_excluded(listed) {
            return None;
        }
        Some(NewerVariant { tag: listed.release.tag.as_str(), version, difference })
    }
}
