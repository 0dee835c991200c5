//! Converts the result of a poll into the engine's list of versions.

use std::collections::HashSet;

use belay_engine::selection::{ListedVersion, Versions, WantedReleases};

use super::{PollResult, ReadFailure};

/// Why a poll's result does not have everything that a follower wants.
enum Incomplete<'a> {
    /// The poll did not ask for that part.
    NotRead,
    Unknown(&'a ReadFailure),
}

impl PollResult {
    /// Returns GitHub's latest release, if the poll read one.
    pub fn latest_version(&self) -> Option<ListedVersion> {
        match &self.latest {
            Some(Ok(latest)) => latest.clone(),
            Some(Err(_)) | None => None,
        }
    }

    /// Returns the versions that one follower wants, or `None` if the poll did not read them all.
    pub fn versions(&self, wants: &WantedReleases) -> Option<Result<Versions, &ReadFailure>> {
        match self.collect_versions(wants) {
            Ok(versions) => Some(Ok(versions)),
            Err(Incomplete::Unknown(failure)) => Some(Err(failure)),
            Err(Incomplete::NotRead) => None,
        }
    }

    fn collect_versions(&self, wants: &WantedReleases) -> Result<Versions, Incomplete<'_>> {
        // A rate limit delays this follower's next poll even if it hit a part that it does not
        // need.
        if let Some(throttled @ ReadFailure::Throttled { .. }) = self.first_failure() {
            return Err(Incomplete::Unknown(throttled));
        }

        let mut versions = Versions::default();
        if wants.needs_latest {
            let latest = require(self.latest.as_ref())?;
            versions.latest = latest.as_ref().map(|release| release.tag.to_string());
            versions.items.extend(latest.clone());
        }
        if wants.needs_all_pages {
            let list = require(self.list.as_ref())?;
            versions.items.extend_from_slice(&list.items);
            versions.truncated = list.truncated;
        }
        if wants.needs_first_page {
            versions.items.extend_from_slice(require(self.first_page.as_ref())?);
        }
        if wants.needs_backport_check {
            versions.items.extend_from_slice(require(self.backport.as_ref())?);
        }
        for tag in &wants.tags {
            versions.items.extend(require(self.tags.get(tag))?.clone());
        }

        if wants.needs_commits {
            let commits = require(self.commits.as_ref())?;
            for release in &mut versions.items {
                release.commit = commits.get(release.tag.as_str()).cloned();
            }
        }

        // The parts overlap, so keep only the first release of each tag. A leftover draft can have
        // the tag of a published release, so drafts are moved to the end before that.
        versions.items.sort_by_key(|release| release.draft);
        let mut seen_tags = HashSet::new();
        versions.items.retain(|release| seen_tags.insert(release.tag.clone()));
        Ok(versions)
    }
}

fn require<T>(part: Option<&Result<T, ReadFailure>>) -> Result<&T, Incomplete<'_>> {
    part.ok_or(Incomplete::NotRead)?.as_ref().map_err(Incomplete::Unknown)
}
