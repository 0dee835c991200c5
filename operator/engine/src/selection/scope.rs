//! Decides which releases are candidates. Without `range` and `tag-pattern`, only the latest
//! release is, unless that would leave the workload stuck.

use jiff::Timestamp;

use super::{ListedVersion, RunningVersion, Versions};
use crate::{
    annotations::TargetSettings,
    time,
    version::{Rank, Version},
};

/// Which releases are candidates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Only the latest release.
    Latest,
    /// Also the releases below the latest one. That may wait for its age, an approval or a window,
    /// while an earlier one need not.
    UpToLatest,
    /// Also the releases that were published before the latest one, because that is a backport.
    /// Higher releases that were published after it do not count, because the project chose not to
    /// mark them as the latest.
    BeforeLatest,
    /// All recent releases, because the latest one is below the running one, or belongs to another
    /// product or variant.
    Recent,
    All,
}

impl Scope {
    pub(super) fn of(
        settings: &TargetSettings,
        running: &RunningVersion,
        releases: &Versions,
        now: Timestamp,
    ) -> Self {
        if settings.lists_all() || settings.repo.is_registry() {
            return Self::All;
        }
        let Some(latest) = releases.latest.as_deref().and_then(|tag| releases.get(tag)) else {
            return Self::Latest;
        };

        let is_new = running.tag.as_deref() != Some(&latest.tag);
        let rank = Rank::of(&latest.tag, &settings.tag_pattern, None);
        let is_young = settings.min_age.as_secs() > 0
            && latest.published.is_some_and(|time| now < time::after(time, settings.min_age));

        if is_new && (running.mismatch(latest, settings).is_some() || rank.is_below(&running.rank))
        {
            Self::Recent
        } else if is_backport(latest, &releases.items) {
            Self::BeforeLatest
        } else if is_new && (is_young || settings.has_waiting_releases()) {
            Self::UpToLatest
        } else {
            Self::Latest
        }
    }
}

/// Whether a higher release of the same product and variant existed when `latest` was published.
pub fn is_backport(latest: &ListedVersion, releases: &[ListedVersion]) -> bool {
    let Some(own) = Version::find(&latest.tag) else { return false };
    let others: Vec<_> = releases
        .iter()
        .filter(|release| !release.draft && !release.prerelease && release.tag != latest.tag)
        .filter_map(|release| {
            let version = Version::find(&release.tag).filter(|version| !version.is_prerelease())?;
            let is_alike = version.product() == own.product() && version.variant() == own.variant();
            is_alike.then_some((version, release.published?))
        })
        .collect();

    // Higher versions from before this major version began belong to an abandoned numbering.
    let same_major = others.iter().filter(|(version, _)| version.major() == own.major());
    let began = same_major.map(|(_, published)| *published).min();
    others.iter().any(|(version, published)| {
        *version > own
            && !version.is_order_a_guess(&own)
            && !version.differs_by_date(&own)
            && Some(*published) <= latest.published
            && Some(*published) >= began
    })
}
