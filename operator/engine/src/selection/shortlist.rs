//! Reduces a repository's tags, page by page, to the few that selection needs.
//!
//! A repository can have tens of thousands of tags, which the operator must not keep in memory for
//! every target.
//!
//! A tag's *shape* is what stays the same from one version to the next, such as a `v` before the
//! numbers and `-debian` after them. Only a tag of the running tag's shape can be an update.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ListedVersion, Versions,
    shape::{Difference, Shape},
};
use crate::{
    annotations::TargetSettings,
    image::is_tag,
    order::starts_with_version,
    version::{Range, TagPattern, Version, is_plain},
};

/// How many eligible tags are kept. If all of them are blocked, the target stays on its version.
/// So after a rollback to 1.5.0, Belay can miss the hotfix 1.5.1 if this many tags are higher.
pub(crate) const MAX_ELIGIBLE: usize = 32;
/// How many prereleases and tags outside the range are kept, so that the status can say why they
/// are not deployed.
const MAX_EXCLUDED: usize = 3;
/// How many tags are kept for each way in which a tag can differ from the running one, so that the
/// status can name them.
const MAX_SIMILAR: usize = 2;
/// The most extra tags that are kept to make up for those whose images turn out to be unusable.
const MAX_SPARE: usize = 512;

/// Selects the tags that matter to a target. Unless `approval` is set, the filter stays the same
/// when the target updates to one of those tags.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagFilter {
    pattern: TagPattern,
    shape: Shape,
    /// The shape of the whole running tag, if the pattern may outlive its base image.
    whole_shape: Option<Shape>,
    /// Whether the running tag may be a ticket or a date that only looks like a version.
    may_be_no_release: bool,
    range: Option<Range>,
    prereleases: bool,
    /// With `approval`, the running major and minor version. The highest update within each is
    /// kept, however many higher versions wait for approval.
    running_numbers: Option<MajorAndMinor>,
    /// How many extra tags to keep, to make up for those whose images turn out to be unusable.
    spare_tags: usize,
}

/// The first two numbers of a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct MajorAndMinor {
    major: u64,
    minor: u64,
}

impl TagFilter {
    /// The filter of a target that runs `image_tag`.
    pub fn new(settings: &TargetSettings, image_tag: &str) -> Self {
        let pattern = settings.tag_pattern.clone();
        let (shape, running) =
            Shape::required_after(image_tag, &pattern, settings.tag_template.as_ref());
        let range = settings.range.clone();
        // `prereleases` only adds the prereleases within `range`, so it has no effect without one.
        let prereleases = settings.prereleases && range.is_some();
        let running_numbers = match running {
            Some(version) if settings.approval.is_some() => {
                Some(MajorAndMinor { major: version.number(0), minor: version.number(1) })
            }
            _ => None,
        };
        let whole_shape = Shape::with_pattern_text(image_tag, &pattern);
        Self {
            may_be_no_release: !(starts_with_version(image_tag, &pattern) && is_plain(image_tag)),
            pattern,
            shape,
            whole_shape,
            range,
            prereleases,
            running_numbers,
            spare_tags: 0,
        }
    }

    /// See [`Shape::with_shorter`].
    pub(super) fn with_shorter(self, tag: Option<&str>, settings: &TargetSettings) -> Self {
        Self { shape: self.shape.with_shorter(tag, settings), ..self }
    }

    /// Keeps more tags for a target that has already checked `checked` images. Otherwise many
    /// higher tags that turn out to be charts could push every real image off the shortlist. The
    /// number grows in steps, because each change of the filter lists the repository again.
    #[must_use]
    pub fn with_spare_tags_for(self, checked: usize) -> Self {
        // Each time that half a shortlist has been checked, a whole one is added.
        let steps = checked / (MAX_ELIGIBLE / 2);
        Self { spare_tags: (steps * MAX_ELIGIBLE).min(MAX_SPARE), ..self }
    }

    /// A tag's version, and how the tag differs from those that can follow the running one.
    fn compare(&self, tag: &str) -> Option<(Version, Option<Difference>)> {
        if let Some((shape, version)) = Shape::parse(tag, &self.pattern) {
            // `7.5` may only stand for a `7.5.0`. As a similar tag, it is then dropped.
            let shorter = self.shape.is_shortened_to(&shape).then_some(Difference::Length);
            return Some((version, shorter.or_else(|| self.shape.difference(&shape))));
        }

        let version = self.whole_shape.as_ref()?.successor_version(tag)?;
        Some((version, Some(Difference::Base)))
    }
}

/// A tag that sorts by its version.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct VersionedTag {
    version: Version,
    tag: String,
}

/// The highest tags that pass a filter.
#[derive(Debug)]
pub struct Shortlist<'f> {
    filter: &'f TagFilter,
    /// The highest tags that the target may deploy.
    eligible: BTreeSet<VersionedTag>,
    /// The highest prereleases and tags outside the range that it may not deploy.
    excluded: BTreeSet<VersionedTag>,
    /// The highest eligible tag of the running major version.
    highest_of_major: Option<VersionedTag>,
    /// The highest eligible tag of the running minor version.
    highest_of_minor: Option<VersionedTag>,
    /// The highest tags that would be eligible but for their shape.
    similar: BTreeMap<Difference, BTreeSet<VersionedTag>>,
    /// The release that leads on from a running tag such as `517-fix`: the highest plain version,
    /// or else the highest with a suffix.
    unlike_release: Option<(bool, VersionedTag)>,
}

impl<'f> Shortlist<'f> {
    pub fn new(filter: &'f TagFilter) -> Self {
        Self {
            filter,
            eligible: BTreeSet::new(),
            excluded: BTreeSet::new(),
            highest_of_major: None,
            highest_of_minor: None,
            similar: BTreeMap::new(),
            unlike_release: None,
        }
    }

    /// Considers one tag. The order of the calls does not matter.
    pub fn add(&mut self, tag: &str) {
        // Signatures and attestations are stored under the digest of their image.
        if tag.starts_with("sha256-") || !is_tag(tag) {
            return;
        }

        let filter = self.filter;
        let Some((version, difference)) = filter.compare(tag) else { return };
        let is_wanted = (filter.prereleases || !version.is_prerelease())
            && filter.range.as_ref().is_none_or(|range| range.contains(&version));

        let is_unlike = matches!(difference, Some(Difference::Unrelated | Difference::Scheme));
        if filter.may_be_no_release
            && is_wanted
            && is_unlike
            && starts_with_version(tag, &filter.pattern)
        {
            let release = VersionedTag { version: version.clone(), tag: tag.to_owned() };
            self.unlike_release = self.unlike_release.take().max(Some((is_plain(tag), release)));
        }

        let (kept, limit) = match (difference, is_wanted) {
            (None, true) => {
                self.add_within_running(&version, tag);
                (&mut self.eligible, MAX_ELIGIBLE + filter.spare_tags)
            }
            (None, false) => (&mut self.excluded, MAX_EXCLUDED),
            (Some(Difference::Unrelated), _) | (Some(_), false) => return,
            (Some(difference), true) => (self.similar.entry(difference).or_default(), MAX_SIMILAR),
        };

        kept.insert(VersionedTag { version, tag: tag.to_owned() });
        if kept.len() > limit {
            kept.pop_first();
        }
    }

    /// Keeps an eligible tag if it is the highest of the running major or minor version.
    fn add_within_running(&mut self, version: &Version, tag: &str) {
        let Some(running) = self.filter.running_numbers else { return };
        if version.number(0) != running.major {
            return;
        }

        keep_higher(&mut self.highest_of_major, version, tag);
        if version.number(1) == running.minor {
            keep_higher(&mut self.highest_of_minor, version, tag);
        }
    }

    /// The result, once every tag of the repository was added.
    pub fn finish(mut self) -> Versions {
        self.eligible.extend(self.highest_of_major);
        self.eligible.extend(self.highest_of_minor);

        // A tag of another shape is worth reporting only if its version is above every eligible
        // one. Beside a hotfix, lower ones show which of its words name an edition.
        let mut similar: Vec<_> = self.similar.into_values().flatten().collect();
        if let Some(highest) = self.eligible.last()
            && !self.filter.shape.is_hotfix()
        {
            similar.retain(|other| other.version > highest.version);
        }

        let unlike = self.unlike_release.map(|(_, release)| release);
        let unlike = unlike.filter(|release| !similar.contains(release));
        let kept = self.eligible.into_iter().chain(self.excluded).chain(similar).chain(unlike);
        let items =
            kept.map(|kept| ListedVersion { tag: kept.tag.into(), ..ListedVersion::default() });
        Versions { items: items.collect(), ..Versions::default() }
    }
}

/// Replaces `highest` with this tag, if the tag is higher or `highest` is empty.
fn keep_higher(highest: &mut Option<VersionedTag>, version: &Version, tag: &str) {
    let added = VersionedTag { version: version.clone(), tag: tag.to_owned() };
    *highest = highest.take().max(Some(added));
}
