//! Which releases are candidates. Without `range` and `tag-pattern` it is the latest alone, unless
//! that one would leave the workload stuck.

use jiff::Timestamp;

use super::{GithubRelease, RunningVersion};
use crate::{annotations::TargetSettings, time, version::Rank};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Latest,
    /// The latest is younger than `min-age`, and may always be if releases are frequent.
    UpToLatest,
    /// The latest is a backport, or of another product or variant.
    Recent,
    All,
}

impl Scope {
    pub(super) fn of(
        settings: &TargetSettings,
        running: &RunningVersion,
        latest: Option<&GithubRelease>,
        now: Timestamp,
    ) -> Self {
        if settings.lists_all() {
            return Self::All;
        }
        let Some(latest) = latest.filter(|one| running.tag.as_ref() != Some(&one.tag)) else {
            return Self::Latest;
        };
        let rank = Rank::of(&latest.tag, &settings.tag_pattern, None);
        let is_young = settings.min_age.as_secs() > 0
            && latest.published.is_some_and(|time| now < time::after(time, settings.min_age));
        if running.mismatch(latest, settings).is_some() || rank.is_below(&running.rank) {
            Self::Recent
        } else if is_young {
            Self::UpToLatest
        } else {
            Self::Latest
        }
    }
}
