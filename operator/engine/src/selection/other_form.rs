//! Finds the releases of a registry that exist only in a form that Belay would not deploy.
//!
//! A publisher who has moved from `-alpine3.20` to `-alpine3.21` has newer releases, although no
//! tag can follow the running one. This module also finds the setting with which Belay follows
//! them. A wrong setting does more harm than none, so it offers one only if that keeps the edition,
//! fits later builds too, and makes Belay deploy the tag that it was made from.

use std::cmp::Reverse;

use belay_api::annotations::AnnotationKey;

use super::{
    gates::{Gates, Ranked},
    running::Mismatch,
    shape::{Difference, Shape},
};
use crate::version::{TagParts, TagPattern, TagTemplate, Version};

/// An ordinary release that is above every tag of the running form.
pub(super) struct OtherForm<'a> {
    pub(super) tag: &'a str,
    pub(super) version: Version,
    pub(super) difference: Difference,
    /// The shape of the whole tag, whatever `tag-pattern` is.
    pub(super) shape: Shape,
    /// Whether `tag-pattern` or `tag-template` leaves it out.
    pub(super) is_outside_pattern: bool,
}

impl OtherForm<'_> {
    /// The numbers of its version, without the suffix.
    pub(super) fn numbers(&self) -> Version {
        self.version.without_suffix()
    }
}

/// The newest release. Among its tags, this is the one that is most like the running tag.
pub(super) fn newest<'f, 'a>(forms: &'f [OtherForm<'a>]) -> Option<&'f OtherForm<'a>> {
    forms.iter().min_by_key(|form| {
        (Reverse(form.numbers()), form.difference, Reverse(&form.shape.suffix.system_release))
    })
}

/// The tag that is most like the running one. Among several, this is the newest.
pub(super) fn closest<'f, 'a>(forms: &'f [OtherForm<'a>]) -> Option<&'f OtherForm<'a>> {
    forms.iter().min_by_key(|form| {
        (form.difference, Reverse(form.numbers()), Reverse(&form.shape.suffix.system_release))
    })
}

impl Gates<'_> {
    /// The ordinary releases in the range that have no tag of the running form.
    pub(super) fn other_forms<'t>(&self, tags: &'t [Ranked<'_>]) -> Vec<OtherForm<'t>> {
        let Some(shape) = &self.running.shape else { return Vec::new() };
        let Some(running) = &self.running.rank.version else { return Vec::new() };

        let highest = tags
            .iter()
            .filter(|listed| listed.mismatch.is_none() && !self.is_excluded(listed))
            .filter_map(|listed| listed.rank.version.as_ref())
            .fold(running, Ord::max);
        // `1.6.3` is no newer release than `1.6`, so only the running tag's numbers count.
        let is_newer = |version: &Version| {
            version.is_above_in_first_numbers(highest, shape.number_count())
                && !version.has_same_numbers_or_is_commit(highest)
        };
        let is_wanted = |version: &Version| {
            !version.is_prerelease()
                && self.settings.range.as_ref().is_none_or(|range| range.contains(version))
        };

        let image_tag = self.context.running.image_tag.unwrap_or_default();
        let whole = Shape::with_pattern_text(image_tag, &self.settings.tag_pattern);
        tags.iter()
            .filter_map(|listed| to_other_form(listed, whole.as_ref()))
            .filter(|form| is_newer(&form.version) && is_wanted(&form.version))
            .collect()
    }

    /// Tells the user what to set so that Belay follows tags like `next`, if Belay is sure of it.
    pub(super) fn how_to_follow_form(
        &self,
        next: &OtherForm<'_>,
        tags: &[Ranked<'_>],
    ) -> Option<String> {
        let settings = self.settings;
        // Such a template makes other image tags than those that the registry lists.
        let template = settings.tag_template.as_ref();
        if template.is_some_and(|template| template.to_string() != settings.tag_pattern.to_string())
            || !self.keeps_edition(next, tags)
        {
            return None;
        }

        let text = with_placeholders(next)?;
        let as_pattern: TagPattern = text.parse().ok()?;
        let template_key = self.key(AnnotationKey::TagTemplate);

        // Without `tag-pattern`, the template also serves as the pattern.
        let pattern = if settings.has_tag_pattern { &settings.tag_pattern } else { &as_pattern };
        if let Ok(as_template) = text.parse()
            && self.would_deploy(next.tag, pattern, Some(&as_template))
        {
            return Some(format!("set {template_key} to {text}"));
        }

        if !self.would_deploy(next.tag, &as_pattern, None) {
            return None;
        }
        let step = format!("set {} to {text}", self.key(AnnotationKey::TagPattern));
        Some(if template.is_some() { format!("{step} and remove {template_key}") } else { step })
    }

    fn keeps_edition(&self, next: &OtherForm<'_>, tags: &[Ranked<'_>]) -> bool {
        let Some(running) = &self.running.shape else { return false };
        let suffix = &next.shape.suffix;
        if suffix.has_unknown_number() || suffix.has_older_base_than(&running.suffix) {
            return false;
        }

        // If another tag has the last word of `1.0.0-hotfix-gpu`, that word names an edition.
        let has_last_words = |listed: &Ranked<'_>| {
            matches!(listed.mismatch, Some(Mismatch::Shape(Difference::Base | Difference::System)))
        };
        match next.difference {
            Difference::Base | Difference::System => true,
            Difference::WithoutFix => !tags.iter().any(has_last_words),
            _ => false,
        }
    }

    /// Whether `tag` can follow the running one under these settings.
    fn would_deploy(
        &self,
        tag: &str,
        pattern: &TagPattern,
        template: Option<&TagTemplate>,
    ) -> bool {
        let image_tag = self.context.running.image_tag.unwrap_or_default();
        let (required, running) = Shape::required_after(image_tag, pattern, template);
        let Some((shape, version)) = Shape::parse(tag, pattern) else { return false };

        let keeps_tag = template.is_none_or(|template| {
            let rendered =
                pattern.version_of(tag).and_then(|text| template.render(tag, text, None));
            rendered.as_deref() == Some(tag)
        });
        keeps_tag
            && required.difference(&shape).is_none()
            && running.is_some_and(|running| version > running)
    }
}

/// `whole` is the result of [`Shape::with_pattern_text`] for the running tag.
fn to_other_form<'t>(listed: &'t Ranked<'_>, whole: Option<&Shape>) -> Option<OtherForm<'t>> {
    let tag = listed.release.tag.as_str();
    let (version, difference, is_outside_pattern) = match listed.mismatch? {
        Mismatch::Shape(difference) if difference.is_release() => {
            (listed.rank.version.clone()?, difference, false)
        }
        Mismatch::Pattern => (whole?.successor_version(tag)?, Difference::Base, true),
        _ => return None,
    };

    let shape = Shape::parse_whole(tag).map(|(shape, _)| shape).unwrap_or_default();
    Some(OtherForm { tag, version, difference, shape, is_outside_pattern })
}

/// The tag with `{version}` and `{build}` in place of its numbers. Returns `None` if another part
/// changes with each release too.
fn with_placeholders(next: &OtherForm<'_>) -> Option<String> {
    let TagParts { prefix, suffix, .. } = TagParts::parse(next.tag)?;
    if !next.shape.varies_only_at_end() {
        return None;
    }

    if next.shape.suffix.has_build() {
        let before_build = suffix.trim_end_matches(|last: char| last.is_ascii_digit());
        return Some(format!("{prefix}{{version}}{before_build}{{build}}"));
    }
    Some(format!("{prefix}{{version}}{suffix}"))
}
