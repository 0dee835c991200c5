//! Derives the form of the running image tag, such as its `v` and its variant. Later image tags
//! keep that form.
//!
//! For example, if `1.6.0-alpine` runs and comes from the release `v1.6.0`, then the release
//! `v1.7.0` gives the image tag `1.7.0-alpine`. Without this, an update would change the variant.

use crate::{
    annotations::TargetSettings,
    version::{
        Placeholder, TagParts, TagPattern, TagTemplate, Version,
        suffix::{SEPARATORS, is_commit, is_hotfix_word},
    },
};

/// Words in a tag that name some build of the plain image, and not a variant such as `alpine` or
/// `gpu`.
const PLAIN_WORDS: &[&str] = &[
    "latest", "stable", "lts", "release", "main", "master", "edge", "nightly", "dev", "develop",
    "sha", "git", "commit", "pr", "build", "hotfix",
];

/// How image tags are made from release tags.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagForm {
    template: Result<TagTemplate, Ambiguity>,
    /// Whether `{version}` leaves out a prefix such as `app@`.
    strips_prefix: bool,
}

/// The reason why the next image tag cannot be derived from the running one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Ambiguity {
    /// The tag matches no release, and may name a variant.
    Unknown,
    /// The tag contains a commit, which the next tag cannot keep.
    Commit,
    /// The tag is a hotfix, whose suffix the next tag will not have. This is the template without
    /// that suffix.
    Hotfix(String),
    /// The tag matches these two releases of different products. A product is the name before the
    /// version, such as `cli` in `cli-v3.0.0`.
    Product(String, String),
}

impl TagForm {
    /// The form for GitHub releases. `version` is that of the running release, with its prefix.
    pub(super) fn for_github(
        image_tag: &str,
        version: Option<&str>,
        settings: &TargetSettings,
    ) -> Self {
        if let Some(template) = &settings.tag_template {
            // The prefix is left out from now on if the running image's tag has left it out.
            let in_image_tag = template.version_in(image_tag, &settings.tag_pattern);
            let in_image_tag = in_image_tag.as_deref().unwrap_or(image_tag);
            let strips_prefix = version.and_then(TagParts::parse).is_some_and(|parts| {
                !parts.product().is_empty() && !in_image_tag.contains(parts.prefix)
            });
            return Self { template: Ok(template.clone()), strips_prefix };
        }

        if let Some(version) = version
            && let Some(position) = VersionPosition::find(image_tag, without_prefix(version))
        {
            return Self { template: position.template(), strips_prefix: true };
        }
        if is_plain(image_tag) {
            return Self { template: Ok(TagTemplate::default()), strips_prefix: false };
        }
        Self::ambiguous(Ambiguity::Unknown)
    }

    /// The form for a registry. `version` is the one in the running image's tag.
    pub(super) fn for_registry(
        image_tag: &str,
        version: Option<&Version>,
        settings: &TargetSettings,
    ) -> Self {
        let is_configured =
            settings.tag_template.is_some() || settings.tag_pattern != TagPattern::default();
        if version.is_some() || is_configured || is_plain(image_tag) {
            return Self::for_image_tags(settings);
        }
        Self::ambiguous(Ambiguity::Unknown)
    }

    /// The form for a source whose versions are already image tags.
    pub(super) fn for_image_tags(settings: &TargetSettings) -> Self {
        let template = match &settings.tag_template {
            Some(template) => Ok(template.clone()),
            // Each tag is used as it is, which is the template `{tag}`.
            None => Placeholder::Tag.name().parse().map_err(|_| Ambiguity::Unknown),
        };
        Self { template, strips_prefix: false }
    }

    pub(super) fn ambiguous(ambiguity: Ambiguity) -> Self {
        Self { template: Err(ambiguity), strips_prefix: false }
    }

    /// The configured or derived template, or `None` if none could be derived.
    pub fn template(&self) -> Option<&TagTemplate> {
        self.template.as_ref().ok()
    }

    pub(super) fn ambiguity(&self) -> Option<&Ambiguity> {
        self.template.as_ref().err()
    }

    /// The image tag of a release.
    pub fn image_tag(
        &self,
        tag: &str,
        commit: Option<&str>,
        pattern: &TagPattern,
    ) -> Option<String> {
        let version = pattern.version_of(tag)?;
        let version = if self.strips_prefix { without_prefix(version) } else { version };
        self.template()?.render(tag, version, commit)
    }
}

/// Whether no word of the tag can name a variant.
fn is_plain(image_tag: &str) -> bool {
    image_tag.split(SEPARATORS).all(|word| {
        PLAIN_WORDS.contains(&word)
            || is_commit(word)
            || word.bytes().all(|byte| byte.is_ascii_digit())
    })
}

fn without_prefix(text: &str) -> &str {
    match TagParts::parse(text) {
        Some(parts) => &text[parts.prefix.len()..],
        None => text,
    }
}

/// Where a release's version is in an image tag.
pub(super) struct VersionPosition<'t> {
    /// The part of the image tag before the version.
    before: &'t str,
    /// How the image tag spells the version.
    placeholder: Placeholder,
    /// The length of the version in that spelling.
    pub(super) length: usize,
    /// The part of the image tag after the version.
    pub(super) after: &'t str,
}

impl<'t> VersionPosition<'t> {
    /// Looks for the version in each spelling that an image tag may have for it.
    pub(super) fn find(image_tag: &'t str, version: &str) -> Option<Self> {
        // None of these placeholders reads the release's tag or its commit.
        let release_tag = version;
        let commit = None;

        for placeholder in [Placeholder::Version, Placeholder::Dashed, Placeholder::Base] {
            let spelling = placeholder.value(release_tag, version, commit).unwrap_or_default();
            if spelling.is_empty() {
                continue;
            }

            for (start, _) in image_tag.match_indices(&spelling) {
                let before = &image_tag[..start];
                let after = &image_tag[start + spelling.len()..];
                if is_whole(before, &spelling, after) && is_main_version(before, &spelling, after) {
                    return Some(Self { before, placeholder, length: spelling.len(), after });
                }
            }
        }
        None
    }

    fn template(&self) -> Result<TagTemplate, Ambiguity> {
        let Self { before, placeholder, after, .. } = self;
        if [before, after].iter().any(|text| text.split(SEPARATORS).any(is_hotfix_word)) {
            return Err(self
                .template_without_hotfix()
                .map_or(Ambiguity::Unknown, Ambiguity::Hotfix));
        }
        if [before, after].iter().any(|text| text.split(SEPARATORS).any(is_commit)) {
            return Err(Ambiguity::Commit);
        }
        format!("{before}{}{after}", placeholder.name()).parse().map_err(|_| Ambiguity::Unknown)
    }

    /// The template for a tag that ends with a word such as `hotfix`, and perhaps its number. Any
    /// other word after that may describe the fix or name a variant, so there is no template then.
    fn template_without_hotfix(&self) -> Option<String> {
        let letters = self.after.trim_end_matches(|last: char| !last.is_ascii_alphabetic());
        let (kept, last_word) = letters.rsplit_once(SEPARATORS)?;
        let template = format!("{}{}{kept}", self.before, self.placeholder.name());

        // A number in the suffix may count builds, and a commit changes with each release.
        let has_number = kept.contains(is_digit) || self.before.split(SEPARATORS).any(is_commit);
        (is_hotfix_word(last_word) && !has_number).then_some(template)
    }
}

/// Whether `version`, found between `before` and `after`, is not just a part of a longer one, as
/// `1.6.0` is of `11.6.0`.
fn is_whole(before: &str, version: &str, after: &str) -> bool {
    let starts_here = if version.starts_with(is_digit) {
        !before.trim_end_matches('.').ends_with(is_digit)
    } else {
        before.is_empty() || before.ends_with(SEPARATORS)
    };
    let ends_here = after.is_empty()
        || after.starts_with(['-', '_'])
        || after.strip_prefix('.').is_some_and(|rest| !rest.starts_with(is_digit));
    starts_here && ends_here
}

/// Whether `version`, found between `before` and `after`, is the application's. In
/// `1.6.0-debian-12`, the `12` is not, because it belongs to the base image.
fn is_main_version(before: &str, version: &str, after: &str) -> bool {
    let follows_a_version =
        count_dots(before) > 0 || before.trim_start_matches('v').starts_with(is_digit);

    if follows_a_version {
        // The first version in a tag is the application's, unless only the later one is full.
        has_full_version(version) && !has_full_version(before)
    } else {
        // A single number gives way to a full version that follows it.
        count_dots(version) > 0 || !has_full_version(after)
    }
}

/// Two dots mean a full version, such as `1.6.0`, which is rarely that of a base image.
fn has_full_version(text: &str) -> bool {
    count_dots(text) >= 2
}

/// Counts the dots that are between two digits.
fn count_dots(text: &str) -> usize {
    text.as_bytes()
        .windows(3)
        .filter(|bytes| matches!(bytes, [b'0'..=b'9', b'.', b'0'..=b'9']))
        .count()
}

fn is_digit(character: char) -> bool {
    character.is_ascii_digit()
}
