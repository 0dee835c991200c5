//! Tells whether an image is pinned to its digest, or whether Belay has only checked that digest.
//!
//! The difference matters once a tag is pushed again. New pods of a workload that names only the
//! tag then run another image, so `TAG @DIGEST` would be false for them.

use belay_api::{Release, release::ContainerImage};
use belay_engine::{
    history::images,
    image::{digest_of, without_digest},
};

use super::live::shorten_digest;

/// The digest of an image, and what it promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImageDigest<'a> {
    /// The image names this digest, so every pod runs it.
    Pinned(&'a str),
    /// The image names only a tag, which had this digest when Belay asked the registry.
    Checked(&'a str),
}

impl<'a> ImageDigest<'a> {
    /// The digest in `image`, or else the one that Belay has checked.
    pub fn new(image: &'a str, checked: Option<&'a str>) -> Option<Self> {
        match digest_of(image) {
            Some(digest) => Some(Self::Pinned(digest)),
            None => checked.map(Self::Checked),
        }
    }

    /// The digest of one of a Release's images. Admission may have added it to the image.
    pub fn from_record(record: &'a ContainerImage) -> Option<Self> {
        Self::new(record.stored.as_ref().unwrap_or(&record.asked), record.digest.as_deref())
    }

    /// The digest of the image that a container has now. The Release counts only if it has recorded
    /// that image for that container.
    pub fn of_container(name: &str, image: &'a str, release: Option<&'a Release>) -> Option<Self> {
        let is_same_image = |recorded: &String| without_digest(recorded) == image;
        let record = release.map(images).unwrap_or_default().iter().find(|record| {
            record.container == name
                && record.stored.iter().chain([&record.asked]).any(is_same_image)
        });
        Self::new(image, record.and_then(|record| record.digest.as_deref()))
    }

    /// The whole digest.
    pub fn digest(self) -> &'a str {
        let (Self::Pinned(digest) | Self::Checked(digest)) = self;
        digest
    }

    /// Formats `image` with a short digest: `web:1.9.2 @sha256:4f1c…a9`, or
    /// `web:1.9.2 (checked as sha256:4f1c…a9, not pinned)`.
    pub fn describe(self, image: &str) -> String {
        let name = without_digest(image);
        let digest = shorten_digest(self.digest());
        match self {
            Self::Pinned(_) => format!("{name} @{digest}"),
            Self::Checked(_) => describe_checked(name, &digest),
        }
    }

    /// Like [`Self::describe`], with the whole digest.
    pub fn describe_in_full(self, image: &str) -> String {
        let name = without_digest(image);
        match self {
            Self::Pinned(digest) => format!("{name}@{digest}"),
            Self::Checked(digest) => describe_checked(name, digest),
        }
    }
}

fn describe_checked(image: &str, digest: &str) -> String {
    format!("{image} (checked as {digest}, not pinned)")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::only_the_tag("app", "web:2", Some("web:2 (checked as sha256:aa, not pinned)"))]
    #[case::its_own_digest("assets", "css:2", Some("css:2 (checked as sha256:bb, not pinned)"))]
    #[case::pinned("app", "web:2@sha256:cc", Some("web:2 @sha256:cc"))]
    #[case::the_pin_was_removed("proxy", "tls:2", Some("tls:2 (checked as sha256:dd, not pinned)"))]
    #[case::from_a_mirror("app", "m/web:2", Some("m/web:2 (checked as sha256:aa, not pinned)"))]
    #[case::never_checked("init:migrate", "cli:2", None)]
    #[case::another_image("app", "web:debug", None)]
    #[case::another_container("debug", "web:2", None)]
    fn a_digest_is_shown_as_pinned_only_if_the_container_names_it(
        #[case] container: &str,
        #[case] image: &str,
        #[case] expected: Option<&str>,
    ) {
        let release: Release = serde_json::from_value(json!({
            "metadata": {}, "config": { "targetName": "web", "revisions": [] },
            "status": { "images": [
                { "container": "app", "asked": "web:2", "stored": "m/web:2", "digest": "sha256:aa" },
                { "container": "assets", "asked": "css:2", "digest": "sha256:bb" },
                { "container": "proxy", "asked": "tls:2@sha256:dd", "digest": "sha256:dd" },
                { "container": "init:migrate", "asked": "cli:2" },
            ] },
        }))
        .unwrap();

        let digest = ImageDigest::of_container(container, image, Some(&release));
        assert_eq!(digest.map(|digest| digest.describe(image)).as_deref(), expected);
    }
}
