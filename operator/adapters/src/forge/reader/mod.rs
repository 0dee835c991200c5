//! Reads a GitHub repository: its content first, and its identity second. The identity is above all
//! the numeric id, which tells the repository from a later one of the same name.
//!
//! The order matters if the name changes owner in between. The old repository's content then gets
//! the new one's id, which no target trusts. In the reverse order, a stranger's content would get
//! the trusted id.

mod cache;
mod fetched;
mod identity;
mod releases;

use std::collections::BTreeMap;

use belay_engine::selection::{ListedVersion, Versions};
use jiff::Timestamp;
use serde::de::DeserializeOwned;

pub(super) use self::cache::RepoCache;
use self::fetched::{Fetched, unfollowed_redirect};
use super::{
    ForgeClient, ForgeError, ForgeResponse, Page, PollResult, ReadFailure, RepoSlug, RequestCounts,
    WantedReleases,
};

/// The maximum number of pages in a list.
const MAX_PAGES: u32 = 10;

/// Reads one repository, and counts its requests.
pub(super) struct RepoReader<'a> {
    client: &'a ForgeClient,
    repo: &'a RepoSlug,
    pub(super) cache: RepoCache,
    pub(super) requests: RequestCounts,
}

/// The repository's name now leads somewhere else, so the read must start over.
pub(super) struct Restart;

/// The releases of a repository. A part is `None` unless it was wanted.
#[derive(Default)]
struct FetchedReleases {
    latest: Option<Fetched<ListedVersion>>,
    list: Option<Fetched<Versions>>,
    first_page: Option<Fetched<Vec<ListedVersion>>>,
    /// The first page of releases if the latest release is a backport, and otherwise an empty list.
    /// A backport is a release that was published when a higher one existed already.
    backport: Option<Fetched<Vec<ListedVersion>>>,
    by_tag: BTreeMap<String, Fetched<ListedVersion>>,
}

impl FetchedReleases {
    /// Returns the releases of all parts. A release may occur more than once.
    fn all(&self) -> impl Iterator<Item = &ListedVersion> {
        let single = self.latest.iter().chain(self.by_tag.values()).filter_map(Fetched::found);
        let listed = self.list.iter().filter_map(Fetched::found).flat_map(|list| &list.items);
        let first_pages = self.first_page.iter().chain(&self.backport).filter_map(Fetched::found);
        single.chain(listed).chain(first_pages.flatten())
    }
}

impl<'a> RepoReader<'a> {
    pub(super) fn new(client: &'a ForgeClient, repo: &'a RepoSlug, cache: RepoCache) -> Self {
        Self { client, repo, cache, requests: RequestCounts::default() }
    }

    /// Reads the wanted parts of the repository, and then its identity.
    pub(super) async fn read(&mut self, wants: &WantedReleases) -> Result<PollResult, Restart> {
        let now = self.client.now();
        // A hidden repository is missing or private, which GitHub does not tell apart. While it
        // stays hidden, one request is enough to show that.
        if self.cache.is_hidden
            && let Err(failure) = self.read_identity(now).await?
        {
            return Ok(PollResult::unknown(now, wants, &failure));
        }

        let base = match self.cache.renamed_id {
            Some(id) => format!("/repositories/{id}"),
            None => format!("/repos/{}", self.repo),
        };
        let releases = self.read_releases(&base, wants, now).await?;
        let commits = if wants.needs_commits {
            let published = releases.all().filter(|release| !release.draft);
            let tags = published.map(|release| release.tag.to_string()).collect();
            Some(self.read_commits(&base, tags).await?)
        } else {
            None
        };

        let identity = self.read_identity(now).await?;
        self.cache.is_hidden = identity == Err(ReadFailure::Hidden);

        let FetchedReleases { latest, list, first_page, backport, by_tag } = releases;
        let tags = by_tag.into_iter().map(|(tag, release)| (tag, release.into_optional(&identity)));
        Ok(PollResult {
            started_at: now,
            latest: latest.map(|latest| latest.into_optional(&identity)),
            list: list.map(|list| list.into_required(&identity)),
            first_page: first_page.map(|page| page.into_required(&identity)),
            backport: backport.map(|page| page.into_required(&identity)),
            commits: commits.map(|commits| commits.into_required(&identity)),
            tags: tags.collect(),
            identity,
            requests: self.requests,
        })
    }

    /// Reads the wanted releases. `base` is the repository's path in the API.
    async fn read_releases(
        &mut self,
        base: &str,
        wants: &WantedReleases,
        now: Timestamp,
    ) -> Result<FetchedReleases, Restart> {
        let mut releases = FetchedReleases::default();
        if wants.needs_latest {
            releases.latest = Some(self.read_latest(base).await?);
        }
        if wants.needs_all_pages {
            releases.list = Some(self.list_releases(base, MAX_PAGES).await?);
        } else {
            self.cache.all_pages = None;
        }
        if wants.needs_first_page {
            releases.first_page = Some(self.read_first_page(base, releases.latest.as_ref()).await?);
        }
        if wants.needs_backport_check {
            releases.backport = Some(match &releases.latest {
                Some(Fetched::Found(latest)) => {
                    self.read_first_page_if_backport(base, latest, releases.first_page.clone())
                        .await?
                }
                // There is no latest release to check. If its read has failed, `latest` reports
                // that.
                _ => Fetched::Found(Vec::new()),
            });
        }

        // Pages of releases are large, so they are cached only while somebody needs them.
        let is_backport =
            matches!(&releases.backport, Some(Fetched::Found(page)) if !page.is_empty());
        let needs_pages = wants.needs_all_pages || wants.needs_first_page || is_backport;
        if !needs_pages && self.cache.first_page.take().is_some() {
            self.client.forget_with_prefix(&format!("{base}/releases?"));
        }

        releases.by_tag =
            self.read_releases_by_tag(base, wants, releases.latest.as_ref(), now).await?;
        Ok(releases)
    }

    /// Requests a part of the repository's content.
    async fn read_content<T>(&mut self, path: &str) -> Result<Fetched<Page<T>>, Restart>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let response = self.get_and_count(path).await;
        self.extract_content(response.into())
    }

    /// Extracts the content of a response, or restarts the read if the repository was renamed.
    fn extract_content<T>(
        &mut self,
        response: ForgeResponse<T>,
    ) -> Result<Fetched<Page<T>>, Restart> {
        if matches!(
            response,
            ForgeResponse::Found { is_modified: true, .. } | ForgeResponse::Missing
        ) {
            // The content may be another repository's. This stays unset until the identity has been
            // looked up again, even if all later responses are 304s.
            self.cache.verified_at = None;
        }

        match response {
            ForgeResponse::Found { page, .. } => Ok(Fetched::Found(page)),
            ForgeResponse::Missing => Ok(Fetched::NotFound),
            ForgeResponse::Moved(Some(id)) if self.cache.renamed_id != Some(id) => {
                self.cache.reset(Some(id));
                Err(Restart)
            }
            ForgeResponse::Moved(_) => Ok(Fetched::Unknown(unfollowed_redirect())),
            ForgeResponse::Unknown { failure, .. } => Ok(Fetched::Unknown(failure)),
        }
    }

    /// Sends a request, and counts it.
    async fn get_and_count<T>(&mut self, path: &str) -> Result<ForgeResponse<T>, ForgeError>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let response = self.client.get(path).await;

        let was_sent = !matches!(response, Ok(ForgeResponse::Unknown { was_sent: false, .. }));
        let is_not_modified =
            matches!(response, Ok(ForgeResponse::Found { is_modified: false, .. }));
        if was_sent {
            self.requests.total += 1;
        }
        if is_not_modified {
            self.requests.not_modified += 1;
        }
        response
    }
}
