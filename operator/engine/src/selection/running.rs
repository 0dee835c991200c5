//! Identifies the running release, and the releases that can follow it.
//!
//! An image tag rarely equals its release's tag: `1.6.0-alpine` may come from `v1.6.0` or from
//! `app@1.6.0`. Until a Release records which one it is, Belay looks for the release that fits
//! best.
//!
//! A tag's product is the name before its version, such as `app`, and its variant is a name in the
//! suffix, such as `alpine`. Its shape is all that stays the same from one version to the next. A
//! form is the rule by which image tags are made from release tags.

use super::{
    ListedVersion, Versions,
    form::{Ambiguity, TagForm, VersionPosition},
    image_version::{ImageVersion, KnownSuffixes},
    shape::{Difference, Shape},
};
use crate::{
    annotations::TargetSettings,
    stored::chosen::OrdinaryTags,
    version::{Rank, TagParts, TagPattern, Version, suffix},
};

/// What is known about the running image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RunningImage<'a> {
    /// The release tag of the active Release, unless that was recorded from an image alone.
    pub release_tag: Option<&'a str>,
    /// The image's tag, as it was before admission changed it.
    pub image_tag: Option<&'a str>,
}

impl<'a> From<&'a OrdinaryTags> for RunningImage<'a> {
    fn from(tags: &'a OrdinaryTags) -> Self {
        Self { release_tag: tags.release_tag.as_deref(), image_tag: Some(&tags.image_tag) }
    }
}

/// The running version, which candidates are compared with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningVersion {
    /// The tag of its release, if that is known.
    pub tag: Option<String>,
    /// Candidates are compared with this rank.
    pub rank: Rank,
    /// Whether the source marks it as a prerelease.
    pub(super) is_marked_prerelease: bool,
    pub form: TagForm,
    /// The shape that candidates need, if they are image tags themselves.
    pub(super) shape: Option<Shape>,
}

/// The reason why a release cannot follow the running one, whatever its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mismatch {
    /// Its tag does not match `tag-pattern`.
    Pattern,
    /// For example `cli-v3.0.0` while `v1.0.0` runs.
    Product,
    /// For example `stable` while `v1.0.0` runs.
    NoVersion,
    /// For example `v1.1.0-gpu` while `v1.0.0` runs.
    Shape(Difference),
}

impl RunningVersion {
    /// For GitHub releases, takes the version from the active Release, or else from the release
    /// that fits the image tag, or else from the image tag alone. A registry's versions are image
    /// tags themselves, so no release has to be found for them.
    pub fn identify(
        running: RunningImage<'_>,
        releases: &Versions,
        settings: &TargetSettings,
    ) -> Self {
        let pattern = &settings.tag_pattern;
        let image_tag = running.image_tag.unwrap_or_default();

        if settings.repo.mutable_tag().is_some() {
            let tag = running.release_tag.or(running.image_tag);
            let rank = Rank::from_undated_tag(tag.unwrap_or_default(), pattern);
            let form = TagForm::for_image_tags(settings);
            let tag = tag.map(Into::into);
            return Self { tag, rank, is_marked_prerelease: false, form, shape: None };
        }

        if settings.repo.is_registry() {
            let (shape, version) =
                Shape::required_after(image_tag, pattern, settings.tag_template.as_ref());
            let form = TagForm::for_registry(image_tag, version.as_ref(), settings);
            let tag = running.image_tag.map(Into::into);
            let rank = Rank::new(image_tag, version, None);
            return Self { tag, rank, is_marked_prerelease: false, form, shape: Some(shape) };
        }

        Self::identify_on_github(running, releases, settings)
    }

    fn identify_on_github(
        running: RunningImage<'_>,
        releases: &Versions,
        settings: &TargetSettings,
    ) -> Self {
        let pattern = &settings.tag_pattern;
        let image_tag = running.image_tag.unwrap_or_default();
        let identified = match running.release_tag {
            Some(tag) => Ok(Some(tag)),
            None => identify_release(image_tag, releases, settings),
        };
        let tag = match identified {
            Ok(Some(tag)) => Some(tag),
            Ok(None) | Err(_) => None,
        };

        let release = tag.and_then(|tag| releases.get(tag));
        let mut is_marked_prerelease = release.is_some_and(|release| release.prerelease);
        let mut version_text = tag.and_then(|tag| pattern.version_of(tag)).map(ToOwned::to_owned);
        if version_text.is_none()
            && let Some(guess) = guess_version(image_tag, releases, settings)
        {
            is_marked_prerelease |= guess.is_marked_prerelease;
            version_text = Some(guess.text);
        }

        let form = match identified {
            Ok(_) => TagForm::for_github(image_tag, version_text.as_deref(), settings),
            Err(ambiguity) => TagForm::ambiguous(ambiguity),
        };
        let version = version_text.as_deref().and_then(Version::find);
        let published = release.and_then(|release| release.published);
        let rank = Rank::new(tag.unwrap_or(image_tag), version, published);
        Self { tag: tag.map(ToOwned::to_owned), rank, is_marked_prerelease, form, shape: None }
    }

    /// See [`Shape::with_shorter`].
    pub(crate) fn with_shorter(mut self, tag: Option<&str>, settings: &TargetSettings) -> Self {
        self.shape = self.shape.map(|shape| shape.with_shorter(tag, settings));
        self
    }

    /// Whether a release is of the kind that can follow the running one, whatever its number.
    pub(crate) fn is_like(&self, release: &ListedVersion, settings: &TargetSettings) -> bool {
        self.mismatch(release, settings).is_none()
    }

    /// Why a release cannot follow the running one, if it cannot.
    pub(super) fn mismatch(
        &self,
        release: &ListedVersion,
        settings: &TargetSettings,
    ) -> Option<Mismatch> {
        let pattern = &settings.tag_pattern;
        let Some(text) = pattern.version_of(&release.tag) else { return Some(Mismatch::Pattern) };

        if let Some(required) = &self.shape {
            return match Shape::parse(&release.tag, pattern) {
                Some((shape, _)) if required.is_shortened_to(&shape) => None,
                Some((shape, _)) => required.difference(&shape).map(Mismatch::Shape),
                None => Some(Mismatch::Shape(Difference::Unrelated)),
            };
        }

        let running = self.rank.version.as_ref();
        let has_range = settings.range.is_some();
        let Some(version) = Version::find(text) else {
            // The running version may be a commit that has only digits. A commit with letters is
            // then of the same form, although it has no version.
            let are_commits = running.is_some_and(Version::may_be_commit)
                && text.split(suffix::SEPARATORS).any(suffix::is_commit);
            // With a range, the gate `Range` refuses such a tag.
            if running.is_none() || has_range || are_commits {
                return None;
            }
            return Some(Mismatch::NoVersion);
        };

        let is_other_product = match running {
            Some(running) => running.product() != version.product(),
            // With a range, any version is an update from a tag that has none. That must not
            // include the releases of another product.
            None => has_range && !version.product().is_empty(),
        };
        if is_other_product {
            Some(Mismatch::Product)
        } else if !self.has_variant_of(release, &version, pattern) {
            Some(Mismatch::Shape(Difference::Variant))
        } else if running.is_some_and(|running| running.differs_by_date(&version)) {
            Some(Mismatch::Shape(Difference::Scheme))
        } else {
            None
        }
    }

    /// Whether a release, which has this version, is of the running variant.
    fn has_variant_of(
        &self,
        release: &ListedVersion,
        version: &Version,
        pattern: &TagPattern,
    ) -> bool {
        let running = self.rank.version.as_ref();
        let running_variant =
            running.map(|running| running.without_build(pattern).variant()).unwrap_or_default();
        let variant = version.without_build(pattern).variant();
        if variant == running_variant {
            return true;
        }

        // An unknown suffix names a prerelease, not a variant, if the source marks the release as a
        // prerelease.
        let is_plain = variant.is_empty() || (release.prerelease && !version.is_prerelease());
        let running_is_plain = running_variant.is_empty()
            || (self.is_marked_prerelease && !running.is_some_and(Version::is_prerelease));
        is_plain && running_is_plain
    }
}

/// Reads the version from an image tag whose release is unknown.
fn guess_version(
    image_tag: &str,
    releases: &Versions,
    settings: &TargetSettings,
) -> Option<ImageVersion> {
    let pattern = &settings.tag_pattern;
    let template = settings.tag_template.as_ref();
    let within_template = template.and_then(|template| template.version_in(image_tag, pattern));
    let text = within_template.as_deref().unwrap_or(image_tag);
    ImageVersion::parse(text, releases, pattern, KnownSuffixes::OfAllReleases)
}

/// A release whose version appears in an image tag.
struct MatchingRelease<'r> {
    score: Score,
    /// The prefix of the release's tag, such as `app` in `app@1.6.0`.
    product: &'r str,
    rank: Rank,
    release: &'r ListedVersion,
}

/// How well a release fits an image tag. The fields are compared in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Score {
    /// How much of the image tag the version covers. An exact match of `tag-template` beats any
    /// length.
    length: usize,
    /// Whether the image tag contains the release's prefix.
    names_product: bool,
    has_no_product: bool,
}

impl<'r> MatchingRelease<'r> {
    /// Scores a release against an image tag, or returns `None` if it does not fit. `apparent` is
    /// the version that the image tag seems to have.
    fn new(
        release: &'r ListedVersion,
        image_tag: &str,
        apparent: Option<&ImageVersion>,
        settings: &TargetSettings,
    ) -> Option<Self> {
        let pattern = &settings.tag_pattern;
        let text = pattern.version_of(&release.tag)?;
        let (product, bare) = match TagParts::parse(text) {
            Some(parts) => (parts.product(), &text[parts.prefix.len()..]),
            None => ("", text),
        };

        let is_exact = settings.tag_template.as_ref().is_some_and(|template| {
            [text, bare].into_iter().any(|version| {
                let rendered = template.render(&release.tag, version, release.commit.as_deref());
                rendered.as_deref() == Some(image_tag)
            })
        });
        let length = if is_exact {
            usize::MAX
        } else {
            let position = VersionPosition::find(image_tag, bare)?;
            // `1.6.0-rc.1` and `1.6.0-r9` are not variants of the release `1.6.0`.
            if let Some(apparent) = apparent
                && apparent.has_suffix
                && position.after.len() > apparent.rest_length
            {
                return None;
            }
            position.length
        };

        let score = Score {
            length,
            names_product: !product.is_empty() && image_tag.contains(product),
            has_no_product: product.is_empty(),
        };
        Some(Self {
            score,
            product,
            rank: Rank::from_tag(&release.tag, pattern, release.published),
            release,
        })
    }
}

/// Finds the tag of the release that an image tag was made from.
fn identify_release<'r>(
    image_tag: &str,
    releases: &'r Versions,
    settings: &TargetSettings,
) -> Result<Option<&'r str>, Ambiguity> {
    let pattern = &settings.tag_pattern;
    let apparent =
        ImageVersion::parse(image_tag, releases, pattern, KnownSuffixes::OfPrereleasesAndBuilds);
    let matching: Vec<_> = releases
        .items
        .iter()
        .filter(|release| !release.draft)
        .filter_map(|release| MatchingRelease::new(release, image_tag, apparent.as_ref(), settings))
        .collect();

    let best = matching
        .iter()
        .max_by(|left, right| left.score.cmp(&right.score).then(left.rank.total_cmp(&right.rank)));
    let Some(best) = best else { return Ok(None) };
    let best_tag = best.release.tag.as_str();
    if best.score.names_product || best.score.has_no_product {
        return Ok(Some(best_tag));
    }

    // The image tag does not confirm the prefix, so the match may be a coincidence. If Belay
    // believed it, a higher release without a prefix would count as another product's, and would
    // never be deployed.
    let has_higher_plain_release = releases
        .items
        .iter()
        .filter_map(|release| Rank::from_undated_tag(&release.tag, pattern).version)
        .any(|version| version.product().is_empty() && Some(&version) > best.rank.version.as_ref());
    if has_higher_plain_release {
        return Ok(None);
    }

    match matching.iter().find(|other| other.score == best.score && other.product != best.product) {
        Some(other) => {
            Err(Ambiguity::Product(best.release.tag.to_string(), other.release.tag.to_string()))
        }
        None => Ok(Some(best_tag)),
    }
}
