//! The text by which Releases, blocks and messages name a version.

use std::{fmt, ops::Deref};

use belay_api::{Signature, TargetName, names::release_name};
use serde::{Deserialize, Serialize};

use crate::{
    image::is_tag,
    text::{has_only_hex_digits, starts_with_digit},
};

/// The name of the revision in the Releases that Belay creates.
pub const APPLICATION_REVISION: &str = "application";

const ALGORITHM: &str = "sha256:";
/// A digest is shortened to this many digits, as container tools do.
const SHORT_DIGITS: usize = 12;
/// A user must type at least this many digits to name a digest.
const MIN_TYPED_DIGITS: usize = 7;

/// Names a version: `v1.2.0`, or `main@sha256:4f1c9a2b3d5e` for one digest of a mutable tag.
///
/// This text is stored in Releases, blocks, candidates and messages. The digest is shortened so
/// that people can read and type it, so it does not prove what an image contains. Pinning and
/// `min-age` compare the full digest instead.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VersionId(String);

impl VersionId {
    /// Names one digest of a mutable tag. Returns `None` unless `tag` is valid and `digest` is
    /// `sha256:` with at least twelve digits.
    pub fn pinned(tag: &str, digest: &str) -> Option<Self> {
        let digits = short_digits(tag, digest)?;
        Some(Self(format!("{tag}@{ALGORITHM}{digits}")))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the mutable tag and the digits of its digest. Git tags and image tags cannot contain
    /// a colon, so an ordinary tag is never mistaken for a digest.
    fn split_digest(&self) -> Option<(&str, &str)> {
        let (tag, digest) = self.0.split_once('@')?;
        if digest.len() != ALGORITHM.len() + SHORT_DIGITS {
            return None;
        }
        Some((tag, short_digits(tag, digest)?))
    }

    pub fn is_digest(&self) -> bool {
        self.split_digest().is_some()
    }

    /// Whether `text`, which a user typed, names this digest. It needs at least the first seven
    /// digits, and may have `sha256:`, the tag or an image's name before them.
    pub fn matches_typed_digest(&self, text: &str) -> bool {
        let Some((tag, digits)) = self.split_digest() else { return false };

        // The text may be copied from a notification, which has a full-width `＠` so that chat
        // services do not read it as a mention.
        let (name, digest) = text.rsplit_once(['@', '＠']).unwrap_or((tag, text));
        let typed = digest.strip_prefix(ALGORITHM).unwrap_or(digest);
        let is_image_or_tag = name.contains('/') || name.rsplit(':').next() == Some(tag);

        // The user may have typed fewer digits than are stored, or the whole digest.
        is_image_or_tag
            && typed.len() >= MIN_TYPED_DIGITS
            && has_only_hex_digits(typed)
            && (digits.starts_with(typed) || typed.starts_with(digits))
    }

    /// Returns the name of the Release that Belay creates for this version of a target.
    pub fn release_name(&self, target: &TargetName) -> String {
        let signature = Signature::of(target.as_str(), [(APPLICATION_REVISION, self.as_str())]);
        release_name(target, &signature)
    }
}

/// Whether two tags name one version. A person may call an image `4.3.0` that its release calls
/// `v4.3.0`.
pub fn is_same_tag(left: &str, right: &str) -> bool {
    without_v(left) == without_v(right)
}

fn without_v(tag: &str) -> &str {
    tag.strip_prefix('v').filter(|rest| starts_with_digit(rest)).unwrap_or(tag)
}

/// Returns the shortened digits of `digest`, if both it and `tag` are valid.
fn short_digits<'a>(tag: &str, digest: &'a str) -> Option<&'a str> {
    let digits = digest.strip_prefix(ALGORITHM)?;
    if is_tag(tag) && has_only_hex_digits(digits) { digits.get(..SHORT_DIGITS) } else { None }
}

impl From<&str> for VersionId {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl From<String> for VersionId {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl Deref for VersionId {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

/// Lets a version be compared with the text that a Release or a status stores, from either side.
macro_rules! equals_text {
    ($($text:ty),*) => {$(
        impl PartialEq<$text> for VersionId {
            fn eq(&self, text: &$text) -> bool {
                self.0 == *text
            }
        }

        impl PartialEq<VersionId> for $text {
            fn eq(&self, version: &VersionId) -> bool {
                *self == version.0
            }
        }
    )*};
}

equals_text!(str, &str, String);

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::version::{Rank, TagPattern};

    const DIGEST: &str = "sha256:4f1c9a2b3d5e00000000000000000000000000000000000000000000000000ff";

    #[rstest]
    #[case("main@sha256:4f1c9a2b3d5e", true)]
    #[case("1.27@sha256:123456789012", true)]
    #[case("web@202601011200", false)]
    #[case("v1.2.0", false)]
    #[case::an_image_without_a_tag(&format!("nginx@{DIGEST}"), false)]
    fn stored_text_keeps_its_spelling(#[case] text: &str, #[case] is_digest: bool) {
        let id = VersionId::from(text);
        assert_eq!(id.to_string(), text);
        assert_eq!(id.is_digest(), is_digest);
        assert!(
            !is_digest || Rank::from_undated_tag(text, &TagPattern::default()).version.is_none()
        );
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
    fn digest_is_recognized_in_what_people_type(#[case] text: &str, #[case] expected: bool) {
        assert_eq!(VersionId::pinned("main", DIGEST).unwrap().matches_typed_digest(text), expected);
    }
}
