//! Decides which releases are candidates. Without `range` and `tag-pattern`, only the release that
//! GitHub marks as the latest is, unless that would leave the workload stuck.

use jiff::Timestamp;

use super::{ListedVersion, RunningVersion, Versions};
use crate::{
    annotations::TargetSettings,
    support::time,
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
    /// Every listed version, because the annotations choose among them or the source is a registry.
    All,
}

impl Scope {
    pub(super) fn choose(
        settings: &TargetSettings,
        running: &RunningVersion,
        releases: &Versions,
        now: Timestamp,
    ) -> Self {
        if settings.needs_release_list() || settings.repo.is_registry() {
            return Self::All;
        }
        let Some(latest) = releases.latest_version() else { return Self::Latest };

        let is_new = running.tag.as_deref() != Some(&latest.tag);
        let rank = Rank::from_undated_tag(&latest.tag, &settings.tag_pattern);
        let is_young = settings.min_age.as_secs() > 0
            && latest.published.is_some_and(|time| now < time::after(time, settings.min_age));

        if is_new && (running.mismatch(latest, settings).is_some() || rank.is_below(&running.rank))
        {
            Self::Recent
        } else if is_backport(latest, &releases.items) {
            Self::BeforeLatest
        } else if is_new && (is_young || settings.may_have_waiting_releases()) {
            Self::UpToLatest
        } else {
            Self::Latest
        }
    }
}

/// Whether a higher release of the same product and variant existed when `latest` was published.
pub fn is_backport(latest: &ListedVersion, releases: &[ListedVersion]) -> bool {
    let Some(latest_version) = Version::find(&latest.tag) else { return false };
    let others: Vec<_> = releases
        .iter()
        .filter(|release| release.tag != latest.tag)
        .filter_map(|release| comparable_release(release, &latest_version))
        .collect();

    // Higher versions from before this major version began belong to an abandoned numbering.
    let major_began = others
        .iter()
        .filter(|other| other.version.major() == latest_version.major())
        .map(|other| other.published)
        .min();

    others.iter().any(|PublishedVersion { version, published }| {
        // A version that only seems higher does not count. A date, for example, is above an
        // ordinary number although the two belong to different numberings.
        let is_higher = *version > latest_version
            && !version.is_order_a_guess(&latest_version)
            && !version.differs_by_date(&latest_version);
        is_higher && Some(*published) <= latest.published && Some(*published) >= major_began
    })
}

struct PublishedVersion {
    version: Version,
    published: Timestamp,
}

/// Returns `None` unless the release is final, and of the same product and variant as `latest`.
fn comparable_release(release: &ListedVersion, latest: &Version) -> Option<PublishedVersion> {
    if release.draft || release.prerelease {
        return None;
    }

    let version = Version::find(&release.tag)?;
    if version.is_prerelease()
        || version.product() != latest.product()
        || version.variant() != latest.variant()
    {
        return None;
    }
    Some(PublishedVersion { version, published: release.published? })
}
