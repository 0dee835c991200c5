//! Reduces a repository's tags, page by page, to the few that selection needs.

use std::collections::BTreeSet;

use super::{ListedVersion, Versions, shape::Shape};
use crate::{
    annotations::TargetSettings,
    image::is_tag,
    version::{Range, TagPattern, Version},
};

/// Tags that may be taken. If all of these are blocked, the target stays.
const ELIGIBLE: usize = 32;
/// Tags that the range excludes, and prereleases, so that the status can say why they are not taken.
const EXCLUDED: usize = 3;

/// Which tags matter to a target. It does not change when the target moves to one of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagFilter {
    pattern: TagPattern,
    shape: Shape,
    range: Option<Range>,
    prereleases: bool,
}

impl TagFilter {
    /// The filter of a target that runs `image_tag`.
    pub fn of(settings: &TargetSettings, image_tag: &str) -> Self {
        let pattern = settings.tag_pattern.clone();
        let (shape, _) = Shape::after(image_tag, &pattern, settings.tag_template.as_ref());
        let range = settings.range.clone();
        Self { pattern, shape, prereleases: settings.prereleases && range.is_some(), range }
    }
}

/// The highest tags that pass a filter.
#[derive(Debug)]
pub struct Shortlist<'f> {
    filter: &'f TagFilter,
    eligible: BTreeSet<(Version, String)>,
    excluded: BTreeSet<(Version, String)>,
    /// The highest tag that would be eligible but for its variant.
    similar: BTreeSet<(Version, String)>,
}

impl<'f> Shortlist<'f> {
    pub fn new(filter: &'f TagFilter) -> Self {
        let empty = BTreeSet::new;
        Self { filter, eligible: empty(), excluded: empty(), similar: empty() }
    }

    /// Considers one tag. The order of the calls does not matter.
    pub fn add(&mut self, tag: &str) {
        // Signatures and attestations are stored under the digest of their image.
        if tag.starts_with("sha256-") || !is_tag(tag) {
            return;
        }
        let filter = self.filter;
        let Some((shape, version)) = Shape::of(tag, &filter.pattern) else { return };
        let is_wanted = (filter.prereleases || !version.is_prerelease())
            && filter.range.as_ref().is_none_or(|range| range.contains(&version));
        let (kept, limit) = match (filter.shape.admits(&shape), is_wanted) {
            (true, true) => (&mut self.eligible, ELIGIBLE),
            (true, false) => (&mut self.excluded, EXCLUDED),
            (false, true) if filter.shape.resembles(&shape) => (&mut self.similar, 1),
            (false, _) => return,
        };
        kept.insert((version, tag.to_owned()));
        if kept.len() > limit {
            kept.pop_first();
        }
    }

    /// The result, once every tag of the repository was added.
    pub fn finish(mut self) -> Versions {
        // A similar tag is news only while the running variant lacks its version.
        let highest = self.eligible.last().map(|(version, _)| version);
        self.similar.retain(|(version, _)| {
            highest.is_none_or(|highest| version > highest && !version.is_sibling_of(highest))
        });
        let tags = self.eligible.into_iter().chain(self.excluded).chain(self.similar);
        let items = tags.map(|(_, tag)| ListedVersion { tag, ..ListedVersion::default() });
        Versions { items: items.collect(), ..Versions::default() }
    }
}
