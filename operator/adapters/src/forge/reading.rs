//! The result of reading a repository.

use std::collections::BTreeMap;

use belay_engine::selection::{ListedVersion, Versions, Wants};
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, de};

use super::ForgeError;
use crate::json_object::JsonObject;

/// A release from GitHub's API, without its notes and assets.
#[derive(Debug)]
pub struct ReleaseBody(pub ListedVersion);

/// Git accepts no tag that is longer than this.
const MAX_TAG_BYTES: usize = 1_024;

impl<'de> Deserialize<'de> for ReleaseBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct ReleaseJson {
            tag_name: String,
            draft: bool,
            prerelease: bool,
            published_at: Option<Timestamp>,
            author: Option<JsonObject<Author>>,
            html_url: Option<String>,
        }
        #[derive(Deserialize)]
        struct Author {
            login: String,
        }

        let JsonObject(release) = JsonObject::<ReleaseJson>::deserialize(deserializer)?;
        if release.tag_name.len() > MAX_TAG_BYTES {
            return Err(de::Error::custom("a tag is too long"));
        }

        let url = release.html_url.filter(|url| {
            url.starts_with("https://")
                && url.len() <= belay_api::limits::URL
                && url.bytes().all(|byte| byte.is_ascii_graphic())
        });
        let author = release.author.map(|JsonObject(author)| {
            belay_api::limits::clip(&author.login, belay_api::limits::PRINCIPAL)
        });

        Ok(Self(ListedVersion {
            tag: release.tag_name.into(),
            draft: release.draft,
            prerelease: release.prerelease,
            published: release.published_at,
            author,
            url,
            commit: None,
            pin: None,
        }))
    }
}

/// An item of `/repos/…/tags`. It names the commit even for an annotated tag.
#[derive(Debug, Deserialize)]
pub(crate) struct TagBody {
    pub(crate) name: String,
    pub(crate) commit: JsonObject<CommitBody>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct CommitBody {
    pub(crate) sha: String,
}

/// The repository that a name currently refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The numeric id. It survives a rename, and differs for a new repository with the same name.
    pub id: u64,
    /// The current `owner/name`.
    pub full_name: String,
    pub private: bool,
    /// Whether the requested name is an old one, which redirects here or no longer exists.
    pub moved: bool,
}

/// The response of `/repos/…` and `/repositories/…`.
#[derive(Debug, Deserialize)]
pub(crate) struct RepositoryBody {
    pub(crate) id: u64,
    pub(crate) full_name: String,
    pub(crate) private: bool,
}

/// Why something could not be read. None of the variants means that it does not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unknown {
    /// The repository is missing or private. GitHub does not distinguish the two, so Belay cannot.
    Hidden,
    /// GitHub asked for no more requests before `until`.
    Throttled { until: Timestamp },
    /// GitHub rejected the credential, or it lacks a permission.
    Denied { status: u16 },
    /// GitHub failed, is unreachable, or sent a malformed response.
    Failed {
        /// A message for users. It never quotes the response.
        why: String,
        /// A label for metrics.
        category: &'static str,
    },
}

impl From<&ForgeError> for Unknown {
    fn from(error: &ForgeError) -> Self {
        let why = belay_connect::error_chain(error);
        Self::Failed {
            why: belay_api::limits::clip(&why, belay_api::limits::ITEM_MESSAGE),
            category: error.category(),
        }
    }
}

/// The result of reading a repository. Each part can fail separately, and the optional ones are
/// `None` unless they were requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PollResult {
    pub at: Timestamp,
    /// The repository that the other parts belong to.
    pub identity: Result<Identity, Unknown>,
    /// GitHub's latest release, or `Ok(None)` if the repository has none.
    pub latest: Option<Result<Option<ListedVersion>, Unknown>>,
    /// The list of releases, up to the page limit.
    pub list: Option<Result<Versions, Unknown>>,
    /// The first page of releases.
    pub recent: Option<Result<Vec<ListedVersion>, Unknown>>,
    /// The first page of releases if the latest one is a backport, and otherwise empty.
    pub backport: Option<Result<Vec<ListedVersion>, Unknown>>,
    /// The commits of the releases that were read, by tag.
    pub commits: Option<Result<BTreeMap<String, String>, Unknown>>,
    /// The release of each requested tag, or `None` if it has none.
    pub tags: BTreeMap<String, Result<Option<ListedVersion>, Unknown>>,
    pub requests: Requests,
}

/// Request counts, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Requests {
    pub all: u32,
    /// Requests that got a 304.
    pub not_modified: u32,
}

impl PollResult {
    /// Returns a result in which every requested part failed for the same reason.
    pub(crate) fn unknown(at: Timestamp, wants: &Wants, why: &Unknown) -> Self {
        Self {
            at,
            identity: Err(why.clone()),
            latest: wants.latest.then(|| Err(why.clone())),
            list: wants.list.then(|| Err(why.clone())),
            recent: wants.recent.then(|| Err(why.clone())),
            backport: wants.backport.then(|| Err(why.clone())),
            commits: wants.commits.then(|| Err(why.clone())),
            tags: wants.tags.iter().map(|tag| (tag.clone(), Err(why.clone()))).collect(),
            requests: Requests::default(),
        }
    }

    /// Returns the first reason why a part is unknown.
    pub fn problem(&self) -> Option<&Unknown> {
        fn error<T>(part: Option<&Result<T, Unknown>>) -> Option<&Unknown> {
            part?.as_ref().err()
        }

        error(Some(&self.identity))
            .or_else(|| error(self.latest.as_ref()))
            .or_else(|| error(self.list.as_ref()))
            .or_else(|| error(self.recent.as_ref()))
            .or_else(|| error(self.backport.as_ref()))
            .or_else(|| self.tags.values().find_map(|part| part.as_ref().err()))
            .or_else(|| error(self.commits.as_ref()))
    }

    /// Whether two results are the same for a follower with these wants. The time and the request
    /// counts are ignored. So are the tags that only other followers want, because they change with
    /// every update.
    pub fn has_same_content(&self, other: &Self, wants: &Wants) -> bool {
        let Self { at: _, identity, latest, list, recent, backport, commits, tags, requests: _ } =
            self;
        (identity, latest, list) == (&other.identity, &other.latest, &other.list)
            && (recent, backport, commits) == (&other.recent, &other.backport, &other.commits)
            && self.problem() == other.problem()
            && wants.tags.iter().all(|tag| tags.get(tag) == other.tags.get(tag))
    }
}
