//! Reduces a repository's tags, page by page, to the few that selection needs.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ListedVersion, Versions,
    shape::{Difference, Shape},
};
use crate::{
    annotations::TargetSettings,
    image::is_tag,
    version::{Range, TagPattern, Version},
};

/// Tags that may be taken. If all of these are blocked, the target stays.
pub(crate) const ELIGIBLE: usize = 32;
/// Tags that the range excludes, and prereleases, so that the status can say why they are not taken.
const EXCLUDED: usize = 3;
/// Tags that differ from the running one in one way, so that the status can name them.
const SIMILAR: usize = 2;
/// The most tags that can be passed over in favour of a lower one.
const MAX_SPARE: usize = 512;

/// Which tags matter to a target. Without `approval`, it does not change when the target moves to one
/// of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagFilter {
    pattern: TagPattern,
    shape: Shape,
    range: Option<Range>,
    prereleases: bool,
    /// With `approval`, the running major and minor version. Their updates matter however many higher
    /// versions wait.
    line: Option<[u64; 2]>,
    /// Room for tags whose image rules them out.
    spare: usize,
}

impl TagFilter {
    /// The filter of a target that runs `image_tag`.
    pub fn of(settings: &TargetSettings, image_tag: &str) -> Self {
        let pattern = settings.tag_pattern.clone();
        let (shape, running) = Shape::after(image_tag, &pattern, settings.tag_template.as_ref());
        let range = settings.range.clone();
        let prereleases = settings.prereleases && range.is_some();
        let line = settings.approval.and(running).map(|it| [it.number(0), it.number(1)]);
        Self { pattern, shape, range, prereleases, line, spare: 0 }
    }

    /// Keeps more tags for a target that has checked this many images, so that a long run of charts
    /// hides no image below it. It grows in steps, because each change costs a list.
    #[must_use]
    pub fn after_checks(self, checked: usize) -> Self {
        Self { spare: (checked / (ELIGIBLE / 2) * ELIGIBLE).min(MAX_SPARE), ..self }
    }
}

/// The highest tags that pass a filter.
#[derive(Debug)]
pub struct Shortlist<'f> {
    filter: &'f TagFilter,
    eligible: BTreeSet<(Version, String)>,
    excluded: BTreeSet<(Version, String)>,
    /// The highest eligible tags of the running major version, and of the running minor version.
    lesser: [Option<(Version, String)>; 2],
    /// The highest tags that would be eligible but for their shape.
    similar: BTreeMap<Difference, BTreeSet<(Version, String)>>,
}

impl<'f> Shortlist<'f> {
    pub fn new(filter: &'f TagFilter) -> Self {
        let empty = BTreeSet::new;
        Self {
            filter,
            eligible: empty(),
            excluded: empty(),
            lesser: [None, None],
            similar: BTreeMap::new(),
        }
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
        let (kept, limit) = match (filter.shape.difference(&shape), is_wanted) {
            (None, true) => {
                let line = filter.line.iter().flatten().zip(&mut self.lesser).enumerate();
                for (_, (_, highest)) in
                    line.take_while(|(at, (number, _))| version.number(*at) == **number)
                {
                    *highest = highest.take().max(Some((version.clone(), tag.to_owned())));
                }
                (&mut self.eligible, ELIGIBLE + filter.spare)
            }
            (None, false) => (&mut self.excluded, EXCLUDED),
            (Some(Difference::Unrelated), _) | (Some(_), false) => return,
            (Some(difference), true) => (self.similar.entry(difference).or_default(), SIMILAR),
        };
        kept.insert((version, tag.to_owned()));
        if kept.len() > limit {
            kept.pop_first();
        }
    }

    /// The result, once every tag of the repository was added.
    pub fn finish(mut self) -> Versions {
        self.eligible.extend(self.lesser.into_iter().flatten());
        // A similar tag is no news if the running variant has a higher version.
        let highest = self.eligible.last().map(|(version, _)| version);
        let is_news = |(version, _): &(Version, String)| highest.is_none_or(|own| version > own);
        let similar: Vec<_> = self.similar.into_values().flatten().filter(is_news).collect();
        let tags = self.eligible.into_iter().chain(self.excluded).chain(similar);
        let items = tags.map(|(_, tag)| ListedVersion { tag, ..ListedVersion::default() });
        Versions { items: items.collect(), ..Versions::default() }
    }
}
