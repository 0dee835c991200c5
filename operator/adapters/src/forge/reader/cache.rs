//! What one read of a repository keeps for the next, so that it needs fewer requests.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use belay_clock::between;
use belay_engine::selection::{ListedVersion, Versions};
use jiff::Timestamp;

use super::fetched::Fetched;
use crate::forge::{Page, ReleaseBody, RepoIdentity};

/// Whatever is cached is checked with GitHub at least this often, even if nothing has changed.
const RECHECK_INTERVAL: Duration = Duration::from_hours(1);

/// What is known about one repository name.
#[derive(Debug, Clone, Default)]
pub(crate) struct RepoCache {
    /// Set if the repository was renamed, and is therefore read by its id.
    pub(super) renamed_id: Option<u64>,
    /// The repository that the name refers to, which can change with a rename or a deletion.
    pub(super) identity: Option<RepoIdentity>,
    /// When the identity was looked up. It is `None` if new content has been read since then.
    pub(super) verified_at: Option<Timestamp>,
    /// The smaller page size, if the default was too large or too slow.
    pub(super) page_size: Option<PageSize>,
    pub(super) first_page: Option<Arc<FirstPage>>,
    pub(super) all_pages: Option<Arc<ReleasePages>>,
    /// The tag of the latest release, once the first page has shown that it is not a backport.
    pub(super) non_backport_tag: Option<String>,

    // These three record what returned 404 last time. Each 404 counts against the rate limit, so
    // they are requested less often.
    /// Whether the repository is missing or private. GitHub gives the same answer for both.
    pub(super) is_hidden: bool,
    pub(super) has_no_releases: bool,
    pub(super) missing_tags: BTreeSet<String>,
}

impl RepoCache {
    /// Whether the identity was checked recently and nothing has changed since.
    pub(super) fn is_verified(&self, now: Timestamp) -> bool {
        self.verified_at.is_some_and(|verified_at| is_recent(verified_at, now))
    }

    /// Forgets everything but the page size, because the name now leads somewhere else.
    pub(super) fn reset(&mut self, renamed_id: Option<u64>) {
        *self = Self { renamed_id, page_size: self.page_size, ..Self::default() };
    }

    pub(crate) fn forget_pages(&mut self) {
        self.first_page = None;
        self.all_pages = None;
    }
}

/// The first page of releases.
#[derive(Debug)]
pub(super) struct FirstPage {
    pub(super) releases: Vec<ListedVersion>,
    /// The latest release when the page was read.
    pub(super) latest: Option<Fetched<ListedVersion>>,
    /// When GitHub sent the whole page again, and not a 304, although no release had changed. Each
    /// such response counts against the rate limit, so the page is then not requested for a while.
    pub(super) repeated_at: Option<Timestamp>,
}

/// The pages of one list of releases.
#[derive(Debug)]
pub(super) struct ReleasePages {
    pub(super) pages: Vec<Page<Vec<ReleaseBody>>>,
    pub(super) read_at: Timestamp,
}

impl ReleasePages {
    pub(super) fn to_versions(&self) -> Versions {
        let releases = self.pages.iter().flat_map(|page| page.value.iter());
        Versions {
            items: releases.map(|ReleaseBody(release)| release.clone()).collect(),
            truncated: self.pages.last().is_some_and(|page| page.has_next),
            ..Versions::default()
        }
    }
}

/// How many releases are requested with each page.
#[derive(Debug, Clone, Copy)]
pub(super) struct PageSize {
    pub(super) releases: u32,
    /// When the default size was last tried.
    pub(super) since: Timestamp,
}

impl PageSize {
    /// The default, and then the fallbacks for a page that is too large or too slow.
    const SIZES: [u32; 3] = [100, 30, 10];

    pub(super) fn default_at(now: Timestamp) -> Self {
        Self { releases: Self::SIZES[0], since: now }
    }

    pub(super) fn is_default(self) -> bool {
        self.releases == Self::SIZES[0]
    }

    pub(super) fn smaller(self) -> Option<Self> {
        let releases = Self::SIZES.into_iter().find(|size| *size < self.releases)?;
        Some(Self { releases, ..self })
    }
}

/// Whether something that was cached at `time` needs no new check yet.
pub(super) fn is_recent(time: Timestamp, now: Timestamp) -> bool {
    between(time, now) < RECHECK_INTERVAL
}
