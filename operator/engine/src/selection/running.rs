//! Identifies the running release, and the releases that can follow it.
//!
//! An image tag rarely equals its release's tag: `1.6.0-alpine` may come from `v1.6.0` or from
//! `app@1.6.0`. Until a Release records which one it is, Belay looks for the release that fits
//! best.

use super::{
    ListedVersion, Versions,
    form::{Ambiguity, Located, OwnVersion, TagForm, own_version},
    shape::{Difference, Shape},
};
use crate::{
    annotations::TargetSettings,
    version::{Rank, TagParts, Version, suffix},
};

/// What is known about the running image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Running<'a> {
    /// The release tag of the active Release, unless that was recorded from an image alone.
    pub release_tag: Option<&'a str>,
    /// The image's tag, as it was before admission changed it.
    pub image_tag: Option<&'a str>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningVersion {
    /// The tag of its release, if that is known.
    pub tag: Option<String>,
    /// Candidates are compared with this rank.
    pub rank: Rank,
    /// Whether the source marks it as a prerelease.
    pub(super) is_marked: bool,
    pub form: TagForm,
    /// The shape that candidates need, if they are image tags themselves.
    pub(super) shape: Option<Shape>,
}

/// The reason why a release cannot follow the running one, whatever its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mismatch {
    Pattern,
    /// For example `cli-v3.0.0` while `v1.0.0` runs.
    Product,
    /// For example `stable` while `v1.0.0` runs.
    NoVersion,
    /// For example `v1.1.0-gpu` while `v1.0.0` runs.
    Shape(Difference),
}

impl RunningVersion {
    /// Takes the version from the active Release, or else from the release that fits the image tag,
    /// or else from the image tag alone.
    pub fn of(running: Running<'_>, releases: &Versions, settings: &TargetSettings) -> Self {
        let pattern = &settings.tag_pattern;
        let image_tag = running.image_tag.unwrap_or_default();
        if settings.repo.fixed_tag().is_some() {
            let tag = running.release_tag.or(running.image_tag);
            let rank = Rank::of(tag.unwrap_or_default(), pattern, None);
            let form = TagForm::of_listed(image_tag, true, settings);
            return Self { tag: tag.map(Into::into), rank, is_marked: false, form, shape: None };
        }
        if settings.repo.is_registry() {
            let (shape, version) = Shape::after(image_tag, pattern, settings.tag_template.as_ref());
            let form = TagForm::of_listed(image_tag, version.is_some(), settings);
            let tag = running.image_tag.map(Into::into);
            let rank = Rank { version, ..Rank::default() };
            return Self { tag, rank, is_marked: false, form, shape: Some(shape) };
        }
        Self::on_github(running, releases, settings)
    }

    fn on_github(running: Running<'_>, releases: &Versions, settings: &TargetSettings) -> Self {
        let pattern = &settings.tag_pattern;
        let image_tag = running.image_tag.unwrap_or_default();
        let (tag, ambiguity) = match running.release_tag {
            Some(tag) => (Some(tag), None),
            None => match identify(image_tag, releases, settings) {
                Ok(release) => (release.map(|release| release.tag.as_str()), None),
                Err(ambiguity) => (None, Some(ambiguity)),
            },
        };

        let release = tag.and_then(|tag| releases.get(tag));
        let mut is_marked = release.is_some_and(|release| release.prerelease);
        let text = tag.and_then(|tag| pattern.version_of(tag)).map(ToOwned::to_owned);
        let text = text.or_else(|| {
            let template = settings.tag_template.as_ref();
            let inner = template.and_then(|template| template.version_in(image_tag, pattern));
            let own = own_version(inner.as_deref().unwrap_or(image_tag), releases, pattern, true)?;
            is_marked |= own.is_marked;
            Some(own.text)
        });

        let form = match ambiguity {
            Some(ambiguity) => TagForm::ambiguous(ambiguity),
            None => TagForm::of(image_tag, text.as_deref(), settings),
        };
        let version = text.as_deref().and_then(Version::find);
        let rank = Rank {
            version,
            published: release.and_then(|release| release.published),
            digest: None,
        };
        Self { tag: tag.map(ToOwned::to_owned), rank, is_marked, form, shape: None }
    }

    /// Why a release cannot follow the running one, if it cannot.
    pub(super) fn mismatch(
        &self,
        release: &ListedVersion,
        settings: &TargetSettings,
    ) -> Option<Mismatch> {
        let Some(text) = settings.tag_pattern.version_of(&release.tag) else {
            return Some(Mismatch::Pattern);
        };
        if let Some(shape) = &self.shape {
            let own = Shape::of(&release.tag, &settings.tag_pattern);
            let difference =
                own.map_or(Some(Difference::Unrelated), |(own, _)| shape.difference(&own));
            return difference.map(Mismatch::Shape);
        }

        let running = self.rank.version.as_ref();
        let has_range = settings.range.is_some();
        let Some(own) = Version::find(text) else {
            let are_commits = running.is_some_and(Version::may_be_commit)
                && text.split(suffix::SEPARATORS).any(suffix::is_commit);
            return (running.is_some() && !has_range && !are_commits)
                .then_some(Mismatch::NoVersion);
        };
        let product = running.map(Version::product).or(has_range.then_some(""));
        if product.is_some_and(|product| product != own.product()) {
            return Some(Mismatch::Product);
        }

        // An unknown suffix names a prerelease, not a variant, if the source marks the release as a
        // prerelease.
        let variant = |version: &Version, is_marked: bool| {
            let is_unnamed_prerelease = is_marked && !version.is_prerelease();
            let variant = version.without_build(&settings.tag_pattern).variant();
            if is_unnamed_prerelease { String::new() } else { variant }
        };
        let is_same = |running_is_marked, own_is_marked| {
            running.map(|version| variant(version, running_is_marked)).unwrap_or_default()
                == variant(&own, own_is_marked)
        };
        if !is_same(false, false) && !is_same(self.is_marked, release.prerelease) {
            return Some(Mismatch::Shape(Difference::Variant));
        }
        running?.differs_by_date(&own).then_some(Mismatch::Shape(Difference::Scheme))
    }
}

/// A release whose version appears in an image tag.
struct Fit<'r> {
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

impl<'r> Fit<'r> {
    /// `own` is the version that the image tag seems to have.
    fn of(
        release: &'r ListedVersion,
        image_tag: &str,
        own: Option<&OwnVersion>,
        settings: &TargetSettings,
    ) -> Option<Self> {
        let pattern = &settings.tag_pattern;
        let text = pattern.version_of(&release.tag)?;
        let (product, bare) = match TagParts::of(text) {
            Some(parts) => (parts.product(), &text[parts.prefix.len()..]),
            None => ("", text),
        };

        let is_exact = settings.tag_template.as_ref().is_some_and(|template| {
            let render = |text| template.render(&release.tag, text, release.commit.as_deref());
            [text, bare].into_iter().any(|text| render(text).as_deref() == Some(image_tag))
        });
        let length = if is_exact {
            usize::MAX
        } else {
            let located = Located::of(image_tag, bare)?;
            // `1.6.0-rc.1` and `1.6.0-r9` are not variants of the release `1.6.0`.
            if own.is_some_and(|own| own.has_suffix && located.after.len() > own.rest) {
                return None;
            }
            located.length
        };

        let score = Score {
            length,
            names_product: !product.is_empty() && image_tag.contains(product),
            has_no_product: product.is_empty(),
        };
        Some(Self {
            score,
            product,
            rank: Rank::of(&release.tag, pattern, release.published),
            release,
        })
    }
}

/// Finds the release that an image tag was made from.
fn identify<'r>(
    image_tag: &str,
    releases: &'r Versions,
    settings: &TargetSettings,
) -> Result<Option<&'r ListedVersion>, Ambiguity> {
    let pattern = &settings.tag_pattern;
    let own = own_version(image_tag, releases, pattern, false);
    let fits: Vec<_> = releases
        .items
        .iter()
        .filter(|release| !release.draft)
        .filter_map(|release| Fit::of(release, image_tag, own.as_ref(), settings))
        .collect();
    let best = fits
        .iter()
        .max_by(|left, right| left.score.cmp(&right.score).then(left.rank.order(&right.rank)));
    let Some(best) = best else { return Ok(None) };
    if best.score.names_product || best.score.has_no_product {
        return Ok(Some(best.release));
    }

    // The image tag does not confirm the prefix, so the match may be a coincidence.
    let has_higher_plain_release = releases.items.iter().any(|release| {
        let version = Rank::of(&release.tag, pattern, None).version;
        version.is_some_and(|version| {
            version.product().is_empty() && Some(&version) > best.rank.version.as_ref()
        })
    });
    if has_higher_plain_release {
        return Ok(None);
    }

    match fits.iter().find(|other| other.score == best.score && other.product != best.product) {
        Some(other) => {
            Err(Ambiguity::Product(best.release.tag.to_string(), other.release.tag.to_string()))
        }
        None => Ok(Some(best.release)),
    }
}
