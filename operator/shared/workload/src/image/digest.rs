//! Takes the digest off an image, and puts one on.
//!
//! These functions keep the spelling and check nothing. So they also serve a tag with a digest,
//! such as `main@sha256:…`, and whatever a live object holds.

/// Splits `web:1.4@sha256:…` into `web:1.4` and the digest.
pub fn split_digest(image: &str) -> (&str, Option<&str>) {
    match image.split_once('@') {
        Some((name, digest)) => (name, Some(digest)),
        None => (image, None),
    }
}

pub fn digest_of(image: &str) -> Option<&str> {
    split_digest(image).1
}

pub fn has_digest(image: &str) -> bool {
    digest_of(image).is_some()
}

pub fn without_digest(image: &str) -> &str {
    split_digest(image).0
}

/// The image with this digest, in place of any that it has.
pub fn with_digest(image: &str, digest: &str) -> String {
    format!("{}@{digest}", without_digest(image))
}
