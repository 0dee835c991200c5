//! Identifies the running release, and the releases that can follow it.

use super::{
    ListedVersion, Versions,
    form::{Ambiguity, Located, TagForm, own_version},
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
            let (tag, rank) =
                (running.image_tag.map(Into::into), Rank { version, ..Rank::default() });
            return Self { tag, rank, is_marked: false, form, shape: Some(shape) };
        }
        let (tag, ambiguity) = match running.release_tag {
            Some(tag) => (Some(tag), None),
            None => match identify(image_tag, releases, settings) {
                Ok(release) => (release.map(|one| one.tag.as_str()), None),
                Err(ambiguity) => (None, Some(ambiguity)),
            },
        };
        let release = tag.and_then(|tag| releases.get(tag));
        let mut is_marked = release.is_some_and(|one| one.prerelease);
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
        let rank = Rank { version, published: release.and_then(|one| one.published), digest: None };
        Self { tag: tag.map(ToOwned::to_owned), rank, is_marked, form, shape: None }
    }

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
            running.map(|one| variant(one, running_is_marked)).unwrap_or_default()
                == variant(&own, own_is_marked)
        };
        let difference = if is_same(false, false) || is_same(self.is_marked, release.prerelease) {
            running?.differs_by_date(&own).then_some(Difference::Scheme)?
        } else {
            Difference::Variant
        };
        Some(Mismatch::Shape(difference))
    }
}

/// Finds the release that an image tag was made from.
fn identify<'r>(
    image_tag: &str,
    releases: &'r Versions,
    settings: &TargetSettings,
) -> Result<Option<&'r ListedVersion>, Ambiguity> {
    let pattern = &settings.tag_pattern;
    // `1.6.0-rc.1` and `1.6.0-r9` are not variants of the release `1.6.0`.
    let own = own_version(image_tag, releases, pattern, false);
    let covers_own = |found: &Located<'_>| {
        own.as_ref().is_none_or(|own| !own.has_suffix || found.after.len() <= own.rest)
    };
    let fit = |release: &'r ListedVersion| {
        let text = pattern.version_of(&release.tag)?;
        let parts = TagParts::of(text);
        let (product, bare) =
            parts.map_or(("", text), |one| (one.product(), &text[one.prefix.len()..]));
        let is_exact = settings.tag_template.as_ref().is_some_and(|template| {
            let made = |text| template.render(&release.tag, text, release.commit.as_deref());
            [text, bare].into_iter().any(|text| made(text).as_deref() == Some(image_tag))
        });
        let found = Located::of(image_tag, bare).filter(covers_own);
        let length = if is_exact { usize::MAX } else { found?.length };
        let is_named = !product.is_empty() && image_tag.contains(product);
        let rank = Rank::of(&release.tag, pattern, release.published);
        Some(((length, is_named, product.is_empty()), product, rank, release))
    };
    let fits: Vec<_> = releases.items.iter().filter(|one| !one.draft).filter_map(fit).collect();
    let best = fits.iter().max_by(|one, other| one.0.cmp(&other.0).then(one.2.order(&other.2)));
    let Some((score, product, rank, release)) = best else { return Ok(None) };
    if !matches!(score, (_, false, false)) {
        return Ok(Some(release));
    }
    // The image tag does not confirm the prefix, so the match may be a coincidence.
    let is_plain_above = |one: &ListedVersion| {
        let version = Rank::of(&one.tag, pattern, None).version;
        version.is_some_and(|one| one.product().is_empty() && Some(&one) > rank.version.as_ref())
    };
    if releases.items.iter().any(is_plain_above) {
        return Ok(None);
    }
    match fits.iter().find(|other| other.0 == *score && other.1 != *product) {
        Some(other) => Err(Ambiguity::Product(release.tag.to_string(), other.3.tag.to_string())),
        None => Ok(Some(release)),
    }
}
