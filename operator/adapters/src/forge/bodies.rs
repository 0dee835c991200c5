//! The JSON bodies of GitHub's responses, with only the fields that Belay reads.

use belay_api::limits;
use belay_engine::selection::ListedVersion;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, de};

use crate::json_object::JsonObject;

/// The length of the longest tag that Git accepts.
const MAX_TAG_BYTES: usize = 1_024;

/// A release from GitHub's API, without its notes and assets.
#[derive(Debug, PartialEq, Eq)]
pub struct ReleaseBody(pub ListedVersion);

/// A release before its fields are checked.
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

impl<'de> Deserialize<'de> for ReleaseBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let JsonObject(release) = JsonObject::<ReleaseJson>::deserialize(deserializer)?;
        if release.tag_name.len() > MAX_TAG_BYTES {
            return Err(de::Error::custom("a tag is too long"));
        }

        let author =
            release.author.map(|JsonObject(author)| limits::clip(&author.login, limits::PRINCIPAL));
        Ok(Self(ListedVersion {
            tag: release.tag_name.into(),
            draft: release.draft,
            prerelease: release.prerelease,
            published: release.published_at,
            author,
            url: release.html_url.filter(|url| is_safe_link(url)),
            commit: None,
            pin: None,
        }))
    }
}

/// Whether a URL may be stored and shown to users.
fn is_safe_link(url: &str) -> bool {
    url.starts_with("https://")
        && url.len() <= limits::URL
        && url.bytes().all(|byte| byte.is_ascii_graphic())
}

/// An item of `/repos/…/tags`. It names the commit even for an annotated tag.
#[derive(Debug, Deserialize)]
pub(super) struct TagBody {
    pub(super) name: String,
    commit: JsonObject<CommitBody>,
}

#[derive(Debug, Deserialize)]
struct CommitBody {
    sha: String,
}

impl TagBody {
    /// Returns the commit's hash, if it has the form of a SHA-1 or a SHA-256.
    pub(super) fn commit(&self) -> Option<&str> {
        let JsonObject(CommitBody { sha }) = &self.commit;
        let is_hash =
            matches!(sha.len(), 40 | 64) && sha.bytes().all(|byte| byte.is_ascii_hexdigit());
        if is_hash { Some(sha) } else { None }
    }
}

/// The response of `/repos/…` and `/repositories/…`.
#[derive(Debug, Deserialize)]
pub(super) struct RepositoryBody {
    pub(super) id: u64,
    pub(super) full_name: String,
    pub(super) private: bool,
}
