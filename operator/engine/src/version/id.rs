//! The identity of a version.

use std::fmt;

use belay_api::{Signature, TargetName, names::release_name};
use jiff::Timestamp;

use super::{Rank, TagPattern, Version};
use crate::{history::APPLICATION, image::is_tag};

const ALGORITHM: &str = "sha256:";
/// As many digits of a digest as container tools show.
const DIGITS: usize = 12;

/// Names a version: `v1.2.0`, or `main@sha256:4f1c9a2b3d5e` for one digest of a fixed tag.
///
/// Its text is what Releases, blocks, candidates and messages hold. It is short enough to read and to
/// type, so it is no proof of content: whatever is pinned or aged compares the whole digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VersionId<'a> {
    tag: &'a str,
    digits: Option<&'a str>,
}

impl<'a> VersionId<'a> {
    /// Reads the stored text. No tag of git or of an image has a colon, so none passes for a digest.
    pub fn of(text: &'a str) -> Self {
        let pinned = text.split_once('@').and_then(|(tag, digest)| Self::pinned(tag, digest));
        let is_exact = |id: &Self| text.len() == id.tag.len() + 1 + ALGORITHM.len() + DIGITS;
        pinned.filter(is_exact).unwrap_or(Self { tag: text, digits: None })
    }

    /// One digest of a fixed tag. `None` unless `digest` is `sha256:` and at least twelve digits.
    pub fn pinned(tag: &'a str, digest: &'a str) -> Option<Self> {
        let digits =
            digest.strip_prefix(ALGORITHM).filter(|digits| is_hex(digits))?.get(..DIGITS)?;
        is_tag(tag).then_some(Self { tag, digits: Some(digits) })
    }

    pub fn is_digest(self) -> bool {
        self.digits.is_some()
    }

    /// Whether a person's `text` names this digest: whole or by at least seven digits, alone, after the
    /// tag or in an image.
    pub fn is_called(self, text: &str) -> bool {
        // Notifications replace the `@`, so that it mentions nobody.
        let (name, digest) = text.rsplit_once(['@', '＠']).unwrap_or((self.tag, text));
        let given = digest.strip_prefix(ALGORITHM).unwrap_or(digest);
        let is_same = |own: &str| own.starts_with(given) || given.starts_with(own);
        (name.contains('/') || name.rsplit(':').next() == Some(self.tag))
            && given.len() >= 7
            && is_hex(given)
            && self.digits.is_some_and(is_same)
    }

    /// Its place in the order of versions. Digests have none.
    pub fn rank(self, pattern: &TagPattern, published: Option<Timestamp>) -> Rank {
        if self.is_digest() {
            return Rank { digest: Some(self.to_string()), ..Rank::default() };
        }
        let version = pattern.version_of(self.tag).and_then(Version::find);
        Rank { version, published, digest: None }
    }

    /// The name of its Release.
    pub fn release_name(self, target: &TargetName) -> String {
        release_name(target, &Signature::of(target.as_str(), [(APPLICATION, &*self.to_string())]))
    }
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

impl fmt::Display for VersionId<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.digits {
            Some(digits) => write!(f, "{}@{ALGORITHM}{digits}", self.tag),
            None => f.write_str(self.tag),
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const DIGEST: &str = "sha256:4f1c9a2b3d5e00000000000000000000000000000000000000000000000000ff";

    #[rstest]
    #[case("main@sha256:4f1c9a2b3d5e", true)]
    #[case("1.27@sha256:123456789012", true)]
    #[case("web@202601011200", false)]
    #[case("v1.2.0", false)]
    #[case::an_image_without_a_tag(&format!("nginx@{DIGEST}"), false)]
    fn stored_text_keeps_its_spelling(#[case] text: &str, #[case] is_digest: bool) {
        let id = VersionId::of(text);
        assert_eq!((&*id.to_string(), id.is_digest()), (text, is_digest));
        assert!(!is_digest || id.rank(&TagPattern::default(), None).version.is_none());
    }

    #[rstest]
    #[case("main@sha256:4f1c9a2b3d5e", true)]
    #[case("main＠sha256:4f1c9a2b3d5e", true)]
    #[case("4f1c9a2", true)]
    #[case(DIGEST, true)]
    #[case(&format!("ghcr.io/acme/web@{DIGEST}"), true)]
    #[case(&format!("web:main@{DIGEST}"), true)]
    #[case("4f1c9a", false)]
    #[case("main", false)]
    #[case("dev@sha256:4f1c9a2b3d5e", false)]
    #[case("sha256:4f1c9a2b3d5f", false)]
    fn people_name_a_digest_in_several_ways(#[case] text: &str, #[case] expected: bool) {
        assert_eq!(VersionId::pinned("main", DIGEST).unwrap().is_called(text), expected);
    }
}
