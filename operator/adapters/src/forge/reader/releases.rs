//! Reads the releases of a repository with as few requests as possible. A 304 does not count
//! against GitHub's rate limit, but a 200 and a 404 do.
//!
//! In each function, `base` is the repository's path in the API. The error `Restart` says that the
//! repository's name now leads somewhere else, so that the read must start over.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use belay_engine::selection::{ListedVersion, Versions, WantedReleases, is_backport};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::{
    MAX_PAGES, RepoReader, Restart,
    cache::{FirstPage, PageSize, ReleasePages, is_recent},
    fetched::{Fetched, no_permission},
};
use crate::{
    forge::{ForgeError, ForgeResponse, ReleaseBody, bodies::TagBody},
    json_object::JsonObject,
};

/// The characters to escape in a path segment.
const ESCAPED_IN_SEGMENT: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

impl RepoReader<'_> {
    /// Reads the release of each wanted tag. A tag that had none is not requested again until the
    /// repository changes or its identity is due for a check.
    pub(super) async fn read_releases_by_tag(
        &mut self,
        base: &str,
        wants: &WantedReleases,
        latest: Option<&Fetched<ListedVersion>>,
        now: Timestamp,
    ) -> Result<BTreeMap<String, Fetched<ListedVersion>>, Restart> {
        let is_unchanged = self.cache.is_verified(now);
        self.cache.missing_tags.retain(|tag| is_unchanged && wants.tags.contains(tag));

        let mut releases = BTreeMap::new();
        for tag in &wants.tags {
            let release = if let Some(Fetched::Found(latest)) = latest
                && latest.tag == *tag
            {
                Fetched::Found(latest.clone())
            } else if self.cache.missing_tags.contains(tag) {
                Fetched::NotFound
            } else {
                let segment = utf8_percent_encode(tag, ESCAPED_IN_SEGMENT);
                self.read_release(&format!("{base}/releases/tags/{segment}")).await?
            };

            if release == Fetched::NotFound {
                self.cache.missing_tags.insert(tag.clone());
            }
            releases.insert(tag.clone(), release);
        }
        Ok(releases)
    }

    /// Reads the latest release. After a 404, the list distinguishes "no releases" from "no
    /// permission". Polling the list costs no rate limit while it stays empty.
    pub(super) async fn read_latest(
        &mut self,
        base: &str,
    ) -> Result<Fetched<ListedVersion>, Restart> {
        let list_path = format!("{base}/releases?per_page=1");
        if self.cache.has_no_releases {
            let page = self.read_content::<Vec<ReleaseBody>>(&list_path).await?;
            if page.found().is_some_and(|page| page.value.is_empty()) {
                return Ok(Fetched::NotFound);
            }
            self.cache.has_no_releases = false;
        }

        let latest = self.read_release(&format!("{base}/releases/latest")).await?;
        if latest != Fetched::NotFound {
            return Ok(latest);
        }

        Ok(match self.read_content::<Vec<ReleaseBody>>(&list_path).await? {
            Fetched::Found(page) => {
                self.cache.has_no_releases = page.value.is_empty();
                Fetched::NotFound
            }
            Fetched::NotFound => Fetched::Unknown(no_permission()),
            Fetched::Unknown(failure) => Fetched::Unknown(failure),
        })
    }

    async fn read_release(&mut self, path: &str) -> Result<Fetched<ListedVersion>, Restart> {
        let page = self.read_content::<ReleaseBody>(path).await?;
        Ok(page.map(|page| page.value.0.clone()))
    }

    /// Reads the first page of releases. Its ETag changes with every asset download, so every poll
    /// can cost a request. A page that behaves like that is read only once an hour, and when the
    /// latest release changes.
    pub(super) async fn read_first_page(
        &mut self,
        base: &str,
        latest: Option<&Fetched<ListedVersion>>,
    ) -> Result<Fetched<Vec<ListedVersion>>, Restart> {
        let now = self.client.now();
        let cached = self.cache.first_page.clone().filter(|page| page.latest.as_ref() == latest);
        if let Some(cached) = &cached
            && cached.repeated_at.is_some_and(|repeated_at| is_recent(repeated_at, now))
        {
            return Ok(Fetched::Found(cached.releases.clone()));
        }

        let not_modified_before = self.requests.not_modified;
        let max_pages = 1;
        let page = self.list_releases(base, max_pages).await?.map(|list| list.items);
        if let Fetched::Found(releases) = &page {
            let was_downloaded = self.requests.not_modified == not_modified_before;
            let is_unchanged = cached.is_some_and(|cached| cached.releases == *releases);
            self.cache.first_page = Some(Arc::new(FirstPage {
                releases: releases.clone(),
                latest: latest.cloned(),
                repeated_at: if was_downloaded && is_unchanged { Some(now) } else { None },
            }));
        }
        Ok(page)
    }

    /// Returns the first page of releases if `latest` is a backport, and otherwise an empty list.
    /// It is a backport if a higher release existed when it was published.
    ///
    /// Once a release is known not to be a backport, it is not checked again, so the check costs no
    /// requests while nothing changes. `first_page` is set if that page has just been read.
    pub(super) async fn read_first_page_if_backport(
        &mut self,
        base: &str,
        latest: &ListedVersion,
        first_page: Option<Fetched<Vec<ListedVersion>>>,
    ) -> Result<Fetched<Vec<ListedVersion>>, Restart> {
        if self.cache.non_backport_tag.as_deref() == Some(&latest.tag) {
            return Ok(Fetched::Found(Vec::new()));
        }

        let page = match first_page {
            Some(page) => page,
            None => self.read_first_page(base, Some(&Fetched::Found(latest.clone()))).await?,
        };
        if page.found().is_some_and(|releases| !is_backport(latest, releases)) {
            self.cache.non_backport_tag = Some(latest.tag.to_string());
            return Ok(Fetched::Found(Vec::new()));
        }
        Ok(page)
    }

    /// Reads the commit of each of `tags` from the repository's list of tags. A release itself
    /// names only the branch that its tag was made from.
    pub(super) async fn read_commits(
        &mut self,
        base: &str,
        tags: BTreeSet<String>,
    ) -> Result<Fetched<BTreeMap<String, String>>, Restart> {
        let mut commits = BTreeMap::new();
        for number in 1..=MAX_PAGES {
            let path = format!("{base}/tags?per_page=100&page={number}");
            let page = match self.read_content::<Vec<JsonObject<TagBody>>>(&path).await? {
                Fetched::Found(page) => page,
                Fetched::NotFound => return Ok(Fetched::NotFound),
                Fetched::Unknown(failure) => return Ok(Fetched::Unknown(failure)),
            };

            for JsonObject(tag) in page.value.iter() {
                if let Some(commit) = tag.commit()
                    && tags.contains(&tag.name)
                {
                    commits.insert(tag.name.clone(), commit.to_owned());
                }
            }
            if !page.has_next || commits.len() == tags.len() {
                break;
            }
        }
        Ok(Fetched::Found(commits))
    }

    /// Reads up to `max_pages` pages of releases. If a page is too large or too slow, it starts
    /// again with smaller pages.
    ///
    /// Each download of an asset changes a page's ETag. So while the first page has the same
    /// releases, the others are read only once an hour. A published draft or a backport that GitHub
    /// lists on a later page can therefore be seen an hour late.
    pub(super) async fn list_releases(
        &mut self,
        base: &str,
        max_pages: u32,
    ) -> Result<Fetched<Versions>, Restart> {
        // Go back to the default size after a while, because smaller pages cover fewer releases.
        let now = self.client.now();
        self.cache.page_size.take_if(|size| !is_recent(size.since, now));
        let mut size = self.cache.page_size.unwrap_or(PageSize::default_at(now));

        let wants_all = max_pages > 1;
        let cached = self.cache.all_pages.take_if(|_| wants_all);
        let mut list = ReleasePages { pages: Vec::new(), read_at: now };
        let mut number = 1;
        while number <= max_pages {
            let path = format!("{base}/releases?per_page={}&page={number}", size.releases);
            let response = self.get_and_count::<Vec<ReleaseBody>>(&path).await;
            if let Ok(ForgeResponse::Found { page, .. }) = &response
                && let Some(known) = &cached
                && number == 1
                && known.pages.first() == Some(page)
                && is_recent(known.read_at, now)
            {
                self.cache.all_pages = Some(known.clone());
                return Ok(Fetched::Found(known.to_versions()));
            }
            if is_too_large_or_slow(&response)
                && let Some(smaller) = size.smaller()
            {
                size = smaller;
                list.pages.clear();
                number = 1;
                continue;
            }

            let page = match self.extract_content(response.into())? {
                Fetched::Found(page) => page,
                Fetched::NotFound => return Ok(Fetched::NotFound),
                Fetched::Unknown(failure) => return Ok(Fetched::Unknown(failure)),
            };
            let has_next = page.has_next;
            list.pages.push(page);
            if !has_next {
                break;
            }
            number += 1;
        }

        // A smaller size is kept only if it has helped, because in an outage every size fails.
        self.cache.page_size = if size.is_default() { None } else { Some(size) };
        let versions = list.to_versions();
        if wants_all {
            self.cache.all_pages = Some(Arc::new(list));
        }
        Ok(Fetched::Found(versions))
    }
}

fn is_too_large_or_slow<T>(response: &Result<ForgeResponse<T>, ForgeError>) -> bool {
    match response {
        Ok(response) => response.took_too_long(),
        Err(error) => matches!(error, ForgeError::TooLarge { .. }),
    }
}
