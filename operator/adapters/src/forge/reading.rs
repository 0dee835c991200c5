//! What is known of a repository after it was read.

use std::collections::BTreeMap;

use belay_engine::selection::{GithubRelease, GithubReleases, Wants};
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, de};

use super::ForgeError;
use crate::object::Object;

/// A release as GitHub sends it; its notes and assets are not kept.
#[derive(Debug)]
pub struct ReleaseBody(pub GithubRelease);

/// Longer texts are no tag that git accepts.
const LONGEST_TAG: usize = 1_024;

impl<'de> Deserialize<'de> for ReleaseBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Wire {
            tag_name: String,
            draft: bool,
            prerelease: bool,
            published_at: Option<Timestamp>,
            author: Option<Object<Author>>,
            html_url: Option<String>,
        }
        #[derive(Deserialize)]
        struct Author {
            login: String,
        }
        let Object(wire) = Object::<Wire>::deserialize(deserializer)?;
        if wire.tag_name.len() > LONGEST_TAG {
            return Err(de::Error::custom("a tag is too long"));
        }
        let url = wire.html_url.filter(|url| {
            url.starts_with("https://")
                && url.len() <= belay_api::limits::URL
                && url.bytes().all(|b| b.is_ascii_graphic())
        });
        let clip = |Object(it): Object<Author>| {
            belay_api::limits::clip(&it.login, belay_api::limits::PRINCIPAL)
        };
        Ok(Self(GithubRelease {
            tag: wire.tag_name,
            draft: wire.draft,
            prerelease: wire.prerelease,
            published: wire.published_at,
            author: wire.author.map(clip),
            url,
            commit: None,
        }))
    }
}

/// An item of `/repos/…/tags`. It names the commit, also for an annotated tag.
#[derive(Debug, Deserialize)]
pub(crate) struct TagBody {
    pub(crate) name: String,
    pub(crate) commit: Object<CommitBody>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct CommitBody {
    pub(crate) sha: String,
}

/// Which repository answers to a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The numeric id, which survives a rename. Another repository under the same name has another.
    pub id: u64,
    /// `owner/name` as GitHub has it now.
    pub full_name: String,
    /// Whether it is private.
    pub private: bool,
    /// Whether the name that was asked for is an old one that is redirected here, or is gone.
    pub moved: bool,
}

/// What `/repos/…` and `/repositories/…` answer.
#[derive(Debug, Deserialize)]
pub(crate) struct RepositoryBody {
    pub(crate) id: u64,
    pub(crate) full_name: String,
    pub(crate) private: bool,
}

/// Why something is not known. None of these says that it is not there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unknown {
    /// The repository is missing or private: GitHub tells these in the same words, and so does
    /// Belay.
    Hidden,
    /// GitHub asks not to be called before then.
    Throttled {
        /// From when on it may be called again.
        until: Timestamp,
    },
    /// GitHub refuses the credential or its permissions.
    Denied {
        /// The status.
        status: u16,
    },
    /// GitHub fails, cannot be reached, or says what makes no sense.
    Failed {
        /// In words for people, without the text of the answer.
        why: String,
        /// For metrics.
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

/// What is known of a repository, each part by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    /// When.
    pub at: Timestamp,
    /// Which repository it is. The other parts are of this one.
    pub identity: Result<Identity, Unknown>,
    /// GitHub's latest release, `None` where the repository has none; only if it was wanted.
    pub latest: Option<Result<Option<GithubRelease>, Unknown>>,
    /// The listed pages; only if they were wanted.
    pub list: Option<Result<GithubReleases, Unknown>>,
    /// The first page; only if it was wanted.
    pub recent: Option<Result<Vec<GithubRelease>, Unknown>>,
    /// The first page if the latest release is a backport, else empty; only if it was wanted.
    pub backport: Option<Result<Vec<GithubRelease>, Unknown>>,
    /// The commits of the releases in this reading, by tag; only if they were wanted.
    pub commits: Option<Result<BTreeMap<String, String>, Unknown>>,
    /// Each tag that was wanted, with its release or `None`.
    pub tags: BTreeMap<String, Result<Option<GithubRelease>, Unknown>>,
    /// Requests that were answered, and how many of these with 304.
    pub requests: Requests,
}

/// How GitHub answered, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Requests {
    /// All.
    pub all: u32,
    /// 304.
    pub not_modified: u32,
}

impl Reading {
    /// A reading of which nothing is known, for one reason.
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

    /// The first reason for which a part is not known.
    pub fn problem(&self) -> Option<&Unknown> {
        let latest = self.latest.iter().filter_map(|it| it.as_ref().err());
        let list = self.list.iter().filter_map(|it| it.as_ref().err());
        let tags = self.tags.values().filter_map(|it| it.as_ref().err());
        let recent = self.recent.iter().chain(&self.backport).filter_map(|it| it.as_ref().err());
        let commits = self.commits.iter().filter_map(|it| it.as_ref().err());
        let parts = latest.chain(list).chain(recent).chain(tags).chain(commits);
        self.identity.as_ref().err().into_iter().chain(parts).next()
    }

    /// Whether it says the same, at another time.
    pub fn says_the_same(&self, other: &Self) -> bool {
        let Self { at: _, identity, latest, list, recent, backport, commits, tags, requests: _ } =
            self;
        (identity, latest, list, tags) == (&other.identity, &other.latest, &other.list, &other.tags)
            && (recent, backport, commits) == (&other.recent, &other.backport, &other.commits)
    }
}
