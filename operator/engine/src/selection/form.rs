//! Derives the form of the running image tag, such as its `v` and its variant. Later image tags
//! keep that form.

use super::Versions;
use crate::{
    annotations::TargetSettings,
    version::{
        Placeholder, TagParts, TagPattern, TagTemplate, Version,
        suffix::{SEPARATORS, is_alike, is_commit},
    },
};

/// Words in a tag that name some build of the plain image, and not a variant such as `alpine` or
/// `gpu`.
const PLAIN: &[&str] = &[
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
    /// The tag matches these two releases of different products.
    Product(String, String),
}

impl TagForm {
    /// `version` is that of the running release, with its prefix.
    pub(super) fn of(image_tag: &str, version: Option<&str>, settings: &TargetSettings) -> Self {
        let parts = version.and_then(TagParts::of);
        if let Some(template) = &settings.tag_template {
            let prefix =
                parts.filter(|parts| !parts.product().is_empty()).map(|parts| parts.prefix);
            let written = template.version_in(image_tag, &settings.tag_pattern);
            let written = written.as_deref().unwrap_or(image_tag);
            let strips_prefix = prefix.is_some_and(|prefix| !written.contains(prefix));
            return Self { template: Ok(template.clone()), strips_prefix };
        }
        if let Some(located) = version.and_then(|text| Located::of(image_tag, without_prefix(text)))
        {
            return Self { template: located.template(), strips_prefix: true };
        }
        if is_plain(image_tag) {
            return Self { template: Ok(TagTemplate::default()), strips_prefix: false };
        }
        Self::ambiguous(Ambiguity::Unknown)
    }

    /// The form for a registry, whose versions are already image tags.
    pub(super) fn of_listed(image_tag: &str, has_version: bool, settings: &TargetSettings) -> Self {
        let is_settled = has_version || settings.tag_pattern != TagPattern::default();
        let template = match &settings.tag_template {
            Some(template) => Ok(template.clone()),
            None if is_settled || is_plain(image_tag) => {
                Placeholder::Tag.name().parse().map_err(|_| Ambiguity::Unknown)
            }
            None => Err(Ambiguity::Unknown),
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

fn is_plain(image_tag: &str) -> bool {
    image_tag.split(SEPARATORS).all(|word| {
        PLAIN.contains(&word) || is_commit(word) || word.bytes().all(|byte| byte.is_ascii_digit())
    })
}

fn without_prefix(text: &str) -> &str {
    TagParts::of(text).map_or(text, |parts| &text[parts.prefix.len()..])
}

/// Where a release's version stands in an image tag.
pub(super) struct Located<'t> {
    before: &'t str,
    placeholder: Placeholder,
    pub(super) length: usize,
    pub(super) after: &'t str,
}

impl<'t> Located<'t> {
    pub(super) fn of(image_tag: &'t str, version: &str) -> Option<Self> {
        let spellings = [Placeholder::Version, Placeholder::Dashed, Placeholder::Base];
        spellings.into_iter().find_map(|placeholder| {
            let text = placeholder.value(version, version, None).filter(|text| !text.is_empty())?;
            image_tag.match_indices(&text).find_map(|(start, _)| {
                let before = &image_tag[..start];
                let after = &image_tag[start + text.len()..];
                is_whole(before, &text, after).then_some(Self {
                    before,
                    placeholder,
                    length: text.len(),
                    after,
                })
            })
        })
    }

    fn template(&self) -> Result<TagTemplate, Ambiguity> {
        let Self { before, placeholder, after, .. } = self;
        if [before, after].iter().any(|text| text.split(SEPARATORS).any(is_commit)) {
            return Err(Ambiguity::Commit);
        }
        format!("{before}{}{after}", placeholder.name()).parse().map_err(|_| Ambiguity::Unknown)
    }
}

/// Whether `version`, found between `before` and `after`, is the tag's own version. `1.6.0` is not
/// in `11.6.0`, where it is only a part, and `12` is not in `1.6.0-debian-12`, where it belongs to
/// the base image.
fn is_whole(before: &str, version: &str, after: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    let dots = |text: &str| {
        let is_dot = |three: &&[u8]| matches!(three, [b'0'..=b'9', b'.', b'0'..=b'9']);
        text.as_bytes().windows(3).filter(is_dot).count()
    };

    let starts = if version.starts_with(is_digit) {
        !before.trim_end_matches('.').ends_with(is_digit)
    } else {
        before.is_empty() || before.ends_with(SEPARATORS)
    };

    let ends = after.is_empty()
        || after.starts_with(['-', '_'])
        || after.strip_prefix('.').is_some_and(|rest| !rest.starts_with(is_digit));

    let follows_version = dots(before) > 0 || before.trim_start_matches('v').starts_with(is_digit);
    let is_main = if follows_version {
        dots(version) >= 2 && dots(before) < 2
    } else {
        dots(version) > 0 || dots(after) < 2
    };
    starts && ends && is_main
}

/// The part of an image tag that its release's tag would have.
pub(super) struct OwnVersion {
    /// The version as the release's tag would spell it.
    pub(super) text: String,
    pub(super) has_suffix: bool,
    /// The length of the rest of the image tag.
    pub(super) rest: usize,
    /// Whether the release with a suffix like this is marked as a prerelease.
    pub(super) is_marked: bool,
}

/// Reads the version of an image tag without knowing its release. A suffix belongs to the version
/// if it looks like a prerelease, or if some release has a similar suffix. Unless `any_suffix` is
/// set, that release must be a prerelease or a build.
pub(super) fn own_version(
    image_tag: &str,
    releases: &Versions,
    pattern: &TagPattern,
    any_suffix: bool,
) -> Option<OwnVersion> {
    let parts = TagParts::of(image_tag)?;
    let known: Vec<_> = releases
        .items
        .iter()
        .filter_map(|release| {
            Some((TagParts::of(pattern.version_of(&release.tag)?)?, release.prerelease))
        })
        .collect();

    let is_product = known.iter().any(|(release, _)| release.product() == parts.product());
    // `pr-123` and `cuda12.1` are not versions of the application.
    if !(is_product || parts.product().is_empty() || (parts.is_apart() && parts.is_dotted())) {
        return None;
    }

    // The suffix may be the version's only up to some separator, so consider each such start of it.
    let ends =
        parts.suffix.match_indices(SEPARATORS).map(|(start, _)| start).chain([parts.suffix.len()]);
    let heads: Vec<&str> = ends.filter(|end| *end > 0).map(|end| &parts.suffix[..end]).collect();
    let like_a_release = known.iter().filter_map(|(release, is_marked)| {
        let counts =
            any_suffix || *is_marked || release.version().as_ref().is_some_and(Version::is_final);
        if !counts {
            return None;
        }
        Some((suffix_like(release.suffix, &heads)?, *is_marked))
    });

    let suffixes =
        like_a_release.chain(prerelease(parts.numbers, &heads).map(|suffix| (suffix, false)));
    let (suffix, is_marked) = suffixes.max_by_key(|(text, _)| text.len()).unwrap_or_default();

    let prefix = if is_product && !parts.product().is_empty() { parts.prefix } else { "" };
    Some(OwnVersion {
        text: format!("{prefix}{}{suffix}", parts.numbers),
        has_suffix: !suffix.is_empty(),
        rest: parts.suffix.len() - suffix.len(),
        is_marked,
    })
}

/// The first of `heads` that resembles a release's suffix, spelled as that release would spell it.
fn suffix_like(release_suffix: &str, heads: &[&str]) -> Option<String> {
    let bare = |suffix| str::trim_start_matches(suffix, SEPARATORS);
    let head = heads.iter().find(|head| is_alike(bare(head), bare(release_suffix)))?;

    // An image tag cannot contain the release's `+`, so put it back.
    let mut text = (*head).to_owned();
    if let Some(plus) = release_suffix.find('+') {
        let separators_before = release_suffix[..plus].matches(SEPARATORS).count();
        let (index, _) = head.match_indices(SEPARATORS).nth(separators_before)?;
        text.replace_range(index..=index, "+");
    }
    Some(text)
}

/// The shortest of `heads` that looks like a prerelease, extended by the numbers that follow it.
fn prerelease(numbers: &str, heads: &[&str]) -> Option<String> {
    let is_prerelease = |head: &str| {
        Version::parse(&format!("{numbers}{head}")).is_some_and(|version| version.is_prerelease())
    };
    let mut heads = heads.iter().skip_while(|head| !is_prerelease(head));
    let first = heads.next()?;
    let is_counter = |head: &&&str| {
        let last = head.rsplit(SEPARATORS).next().unwrap_or_default();
        is_commit(last) || last.bytes().all(|byte| byte.is_ascii_digit())
    };
    Some((*heads.take_while(is_counter).last().unwrap_or(first)).to_owned())
}
