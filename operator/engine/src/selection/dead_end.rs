//! Notices that no tag of a registry will ever follow the running one.
//!
//! For example, the publisher may have replaced the suffix `alpine3.20` with `alpine3.21`. The
//! target would then look up to date forever. A message names the setting that would work if Belay
//! is sure of it, and otherwise the tags that Belay has seen.

use std::collections::BTreeSet;

use belay_api::{annotations::AnnotationKey, limits};

use super::{
    Obstacle, Selection,
    gates::{Gates, MAX_IMAGE_TAG, Ranked},
    other_form::{self, OtherForm},
    running::Mismatch,
    shape::{Difference, Shape},
};
use crate::version::{TagKind, Version};

impl Gates<'_> {
    /// Says why a target without any update will never get one, if that is so. The mode `observe`
    /// reports no stall, so the selection's note says it too.
    pub(super) fn report_dead_end(
        &self,
        tags: &[Ranked<'_>],
        other_forms: &[OtherForm<'_>],
        selection: &mut Selection,
    ) {
        let Some(shape) = &self.running.shape else { return };
        // An image without a tag means `latest`.
        let tag = limits::clip(self.context.running.image_tag.unwrap_or("latest"), MAX_IMAGE_TAG);

        let obstacle = if let Some(message) = self.describe_unfit_tag(&tag, shape, tags) {
            Some(Obstacle::NoNextTag(message))
        } else if let Some(next) = other_form::closest(other_forms)
            && next.difference != Difference::Length
        {
            let step = self.how_to_follow_form(next, tags);
            let message = self.describe_retired_form(next, other_forms, step.as_deref());
            // The notes about single tags know no such step.
            if step.is_some() || next.is_outside_pattern {
                selection.unclear_note = Some(message.clone());
            }
            self.judge_retired_form(message, shape, next, other_forms)
        } else {
            self.find_unlike_repository(tags)
        };

        if let Some(Obstacle::NoNextTag(message) | Obstacle::ProbablyNoNextTag(message)) = &obstacle
        {
            selection.unclear_note.get_or_insert_with(|| message.clone());
        }
        selection.obstacle = obstacle;
    }

    /// Why nothing can follow the running tag, whatever the publisher pushes.
    fn describe_unfit_tag(&self, tag: &str, shape: &Shape, tags: &[Ranked<'_>]) -> Option<String> {
        let Some(version) = &self.running.rank.version else {
            return Some(self.describe_missing_version(tag));
        };
        if !self.is_range_within_tag(version, shape, tags) {
            return None;
        }

        Some(format!(
            "no other tag like {tag} can be in the range, so its new images are never deployed; to \
             follow them, {}",
            self.how_to_follow(tag)
        ))
    }

    fn find_unlike_repository(&self, tags: &[Ranked<'_>]) -> Option<Obstacle> {
        if tags.iter().any(|listed| listed.mismatch.is_none()) {
            return None;
        }

        let tag = self.running_tag();
        let key = self.key(AnnotationKey::TagPattern);
        Some(Obstacle::ProbablyNoNextTag(format!(
            "the repository has no tag that can follow {tag}; check its name and {key}"
        )))
    }

    fn describe_missing_version(&self, tag: &str) -> String {
        if self.running.rank.kind == TagKind::Commit {
            return format!(
                "the repository has no tag that can follow {tag}, because commits have no order; \
                 with {}: manual, you name each version with kubectl release deploy. Or push a tag \
                 such as main too, and {}",
                self.key(AnnotationKey::Mode),
                self.how_to_follow("main")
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

    /// Tells the user how to follow `tag` as a mutable tag.
    pub(super) fn how_to_follow(&self, tag: &str) -> String {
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
        // Such a tag is followed by its next build, as `1-1779828907` is.
        if shape.suffix.has_build() {
            return false;
        }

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

    /// Names the newer tags, of which `next` is most like the running one. `step` leads to it.
    fn describe_retired_form(
        &self,
        next: &OtherForm<'_>,
        other_forms: &[OtherForm<'_>],
        step: Option<&str>,
    ) -> String {
        let newest = other_form::newest(other_forms).filter(|newest| newest.tag != next.tag);
        let (seen, followed) = match newest {
            Some(newest) => (format!("{} and {}", next.tag, newest.tag), "tags like the first"),
            None => (next.tag.to_owned(), "them"),
        };
        let tag = self.running_tag();
        let problem = format!("newer versions such as {seen} have no tag like {tag}");

        if let Some(step) = step {
            format!("{problem}; to follow {followed}, {step}")
        } else if next.is_outside_pattern {
            let has_pattern = self.settings.has_tag_pattern;
            let key =
                if has_pattern { AnnotationKey::TagPattern } else { AnnotationKey::TagTemplate };
            format!("{problem}, and {} leaves them out", self.key(key))
        } else {
            let step = self.how_to_change_form(next.tag);
            format!("{problem}, and may be another edition; to change to such a tag, {step}")
        }
    }

    /// Decides whether the target stalls at once, after a while, or not at all.
    fn judge_retired_form(
        &self,
        message: String,
        shape: &Shape,
        next: &OtherForm<'_>,
        other_forms: &[OtherForm<'_>],
    ) -> Option<Obstacle> {
        // People write a `tag-pattern` to leave tags out, so they get only the note.
        if next.is_outside_pattern && self.settings.has_tag_pattern {
            return None;
        }

        // Publishers push the variants of one version one after the other. But they retire a base
        // image by raising its number, as from `alpine3.20` to `alpine3.21`, and a hotfix has no
        // successors of its form.
        let variants = other_forms.iter().filter(|form| form.difference != Difference::Length);
        let versions: BTreeSet<_> = variants.map(|form| form.version.to_semver()).collect();
        let has_new_number = shape.suffix.differs_only_in_numbers_from(&next.shape.suffix);
        if versions.len() > 1 || has_new_number || shape.is_hotfix() {
            Some(Obstacle::NoNextTag(message))
        } else {
            Some(Obstacle::ProbablyNoNextTag(message))
        }
    }
}
