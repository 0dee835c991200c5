//! The result of reading a repository.

use std::collections::BTreeMap;

use belay_engine::selection::{ListedVersion, Versions, WantedReleases};
use jiff::Timestamp;

use super::ForgeError;
use crate::egress::RefusedPassword;

/// The repository that a name currently refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepoIdentity {
    /// The numeric id. It survives a rename, and differs for a new repository with the same name.
    pub id: u64,
    /// The current `owner/name`.
    pub full_name: String,
    pub is_private: bool,
    /// Whether the requested name is an old one, which redirects here or no longer exists.
    pub is_renamed: bool,
}

/// Why something could not be read. None of the variants means that it does not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadFailure {
    /// The repository is missing or private. GitHub does not distinguish the two, so Belay cannot.
    Hidden,
    /// GitHub asked for no more requests before `until`.
    Throttled { until: Timestamp },
    /// GitHub rejected the credential, or it lacks a permission.
    Denied { status: u16 },
    /// GitHub failed, is unreachable, or sent a malformed response.
    Failed {
        /// A message for users. It never quotes the response.
        message: String,
        /// A label for metrics.
        category: &'static str,
    },
    /// The proxy has refused its password.
    ProxyRefusedPassword { message: String },
}

impl ReadFailure {
    /// GitHub's response is well-formed, but Belay cannot use it.
    pub(super) fn unexpected(message: &str) -> Self {
        Self::Failed { message: message.to_owned(), category: "unexpected" }
    }
}

impl From<&ForgeError> for ReadFailure {
    fn from(error: &ForgeError) -> Self {
        let message = belay_connect::error_chain(error);
        let message = belay_api::limits::clip(&message, belay_api::limits::ITEM_MESSAGE);
        match error {
            ForgeError::Transport { source, .. } if source.is::<RefusedPassword>() => {
                Self::ProxyRefusedPassword { message }
            }
            _ => Self::Failed { message, category: error.category() },
        }
    }
}

/// The result of reading a repository. Each part can fail separately, and the optional ones are
/// `None` unless they were requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PollResult {
    /// When the read began.
    pub started_at: Timestamp,
    /// The repository that the other parts belong to.
    pub identity: Result<RepoIdentity, ReadFailure>,
    /// GitHub's latest release, or `Ok(None)` if the repository has none.
    pub latest: Option<Result<Option<ListedVersion>, ReadFailure>>,
    /// The list of releases, up to the page limit.
    pub list: Option<Result<Versions, ReadFailure>>,
    /// The first page of releases.
    pub first_page: Option<Result<Vec<ListedVersion>, ReadFailure>>,
    /// The first page of releases if the latest one is a backport, and otherwise empty. A backport
    /// is a release that was published although a higher one existed.
    pub backport: Option<Result<Vec<ListedVersion>, ReadFailure>>,
    /// The commits of the releases that were read, by tag.
    pub commits: Option<Result<BTreeMap<String, String>, ReadFailure>>,
    /// The release of each requested tag, or `None` if it has none.
    pub tags: BTreeMap<String, Result<Option<ListedVersion>, ReadFailure>>,
    pub requests: RequestCounts,
}

/// Request counts, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestCounts {
    pub total: u32,
    /// Requests that got a 304.
    pub not_modified: u32,
}

impl PollResult {
    /// Returns a result in which every requested part failed for the same reason.
    pub(crate) fn unknown(
        started_at: Timestamp,
        wants: &WantedReleases,
        failure: &ReadFailure,
    ) -> Self {
        fn failed_if<T>(is_wanted: bool, failure: &ReadFailure) -> Option<Result<T, ReadFailure>> {
            if is_wanted { Some(Err(failure.clone())) } else { None }
        }

        Self {
            started_at,
            identity: Err(failure.clone()),
            latest: failed_if(wants.needs_latest, failure),
            list: failed_if(wants.needs_all_pages, failure),
            first_page: failed_if(wants.needs_first_page, failure),
            backport: failed_if(wants.needs_backport_check, failure),
            commits: failed_if(wants.needs_commits, failure),
            tags: wants.tags.iter().map(|tag| (tag.clone(), Err(failure.clone()))).collect(),
            requests: RequestCounts::default(),
        }
    }

    /// Returns the first reason why a part is unknown.
    pub fn first_failure(&self) -> Option<&ReadFailure> {
        fn error<T>(part: Option<&Result<T, ReadFailure>>) -> Option<&ReadFailure> {
            part?.as_ref().err()
        }

        error(Some(&self.identity))
            .or_else(|| error(self.latest.as_ref()))
            .or_else(|| error(self.list.as_ref()))
            .or_else(|| error(self.first_page.as_ref()))
            .or_else(|| error(self.backport.as_ref()))
            .or_else(|| self.tags.values().find_map(|part| part.as_ref().err()))
            .or_else(|| error(self.commits.as_ref()))
    }

    /// Whether two results are the same for a follower with these wants. The time and the request
    /// counts are ignored. So are the releases of the tags that only other followers want, because
    /// they change with every update. The first failure counts whichever part it is in, because a
    /// rate limit on any part is reported to every follower.
    pub fn has_same_content(&self, other: &Self, wants: &WantedReleases) -> bool {
        let Self {
            started_at: _,
            identity,
            latest,
            list,
            first_page,
            backport,
            commits,
            tags,
            requests: _,
        } = self;

        *identity == other.identity
            && *latest == other.latest
            && *list == other.list
            && *first_page == other.first_page
            && *backport == other.backport
            && *commits == other.commits
            && self.first_failure() == other.first_failure()
            && wants.tags.iter().all(|tag| tags.get(tag) == other.tags.get(tag))
    }
}
