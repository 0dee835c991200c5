//! Chooses the digest to write for a Release whose image has been rebuilt.
//!
//! The digest of an image is usually that of an OCI index, which lists a manifest for each
//! platform. A rebuild gives the same manifests a new index, and the registry may then delete the
//! old one. The Release keeps its original digest as its identity, but the workload needs one that
//! can be pulled. `source::rebuild` recognises rebuilds.

use belay_api::{Release, release::ContainerImage};

use super::Target;
use crate::{
    image::{digest_of, with_digest},
    observed::{ImageAnswer, ImageDetails},
    selection::Versions,
    stored::digests::Digests,
};

/// The mutable tag points to a new index that has the same manifests as a Release's image.
pub(crate) struct Rebuild {
    /// The digest of the new index.
    pub(crate) index: String,
    /// The source's answer with that Release's version in place of the new digest, so that the plan
    /// does not take the rebuild for an update.
    pub(crate) versions: Versions,
}

impl Target<'_> {
    /// The image as Belay last wrote it, which may be with a later index than the Release's own.
    pub(crate) fn last_written_image(&self, release: &Release, image: &ContainerImage) -> String {
        self.later_index(release, image).unwrap_or_else(|| image.asked.clone())
    }

    /// The image that Belay applied (`asked`), with the digest that the API server stored
    /// (`stored`), if that digest is another known index of the Release.
    fn later_index(&self, release: &Release, image: &ContainerImage) -> Option<String> {
        let asked_digest = digest_of(&image.asked)?;
        let stored_digest = digest_of(image.stored.as_deref()?)?;
        if asked_digest == stored_digest {
            return None;
        }

        let indexes = Digests::from_release(release, &self.operator.prefix).indexes;
        let is_known = indexes.iter().any(|index| index == stored_digest);
        is_known.then(|| with_digest(&image.asked, stored_digest))
    }

    /// The digest that the mutable tag points to. After a rebuild, it is not the digest of the
    /// tag's version.
    pub(crate) fn polled_digest(&self) -> Option<&str> {
        let (_, pin) = self.mutable_tag_version()?;
        Some(self.rebuild.map_or(&pin.digest, |rebuild| &rebuild.index))
    }

    /// `image` with the digest that the mutable tag now points to, if that is another index of
    /// `version` and the registry has deleted `image`.
    pub(crate) fn rebuilt_image(&self, version: &str, image: &str) -> Option<String> {
        let (current, _) = self.mutable_tag_version()?;
        let index = self.polled_digest()?;
        let digest = digest_of(image)?;
        let is_replaced = current.tag == version && digest != index && self.is_gone(image);
        is_replaced.then(|| with_digest(image, index))
    }

    /// The mutable tag's image, pinned to this digest.
    pub(crate) fn mutable_tag_image(&self, digest: &str) -> Option<String> {
        let mutable_tag = self.settings.repo.mutable_tag()?;
        let repository = self.repository().ok()?;
        Some(repository.with_tag(&format!("{mutable_tag}@{digest}")))
    }

    /// The labels and manifests of a digest of the mutable tag. They never change, so an answer of
    /// any age counts.
    pub(crate) fn digest_details(&self, digest: &str) -> Option<&ImageDetails> {
        let image = self.mutable_tag_image(digest)?;
        let answer = self.observed.images.get(&image)?.value()?;
        answer.details()
    }

    /// What the registry has said about a digest of the mutable tag.
    fn answers_about<'s>(&'s self, version: &'s str) -> impl Iterator<Item = &'s ImageAnswer> {
        self.observed.images.iter().filter_map(move |(image, answer)| {
            let image = image.parse().ok()?;
            let pinned = self.settings.repo.pinned_version(&image)?;
            if pinned == version { answer.value() } else { None }
        })
    }

    /// The nodes' platforms that a version's image lacks, if the registry has said that it exists.
    pub(crate) fn missing_platforms(&self, version: &str) -> Option<Vec<String>> {
        self.answers_about(version).find_map(|answer| match answer {
            ImageAnswer::Present { missing_platforms, .. } => Some(missing_platforms.clone()),
            _ => None,
        })
    }

    /// The digests of the manifests in a version's index, or none if they are unknown. A new
    /// Release stores them, so that Belay recognises its rebuilds.
    pub(crate) fn manifests(&self, version: &str) -> Vec<String> {
        let mut details = self.answers_about(version).find_map(ImageAnswer::details);
        // If the version's own index is unknown, its rebuild lists the same manifests.
        if details.is_none()
            && let Some(rebuild) = self.rebuild
            && rebuild.versions.get(version).is_some()
        {
            details = self.digest_details(&rebuild.index);
        }
        details.map(|details| details.index_manifests.clone()).unwrap_or_default()
    }

    /// Whether the registry's answers show that no node can pull the image.
    pub(crate) fn is_gone(&self, image: &str) -> bool {
        let lookups = [self.observed.digest_checks.get(image), self.observed.images.get(image)];
        let answers: Vec<_> = lookups
            .into_iter()
            .flatten()
            .filter_map(|lookup| Some((lookup.read_time(), lookup.value()?)))
            .collect();

        // A HEAD request succeeds even for an index whose manifests are missing, so a later
        // successful HEAD does not show that they are back.
        if answers.iter().any(|(_, answer)| matches!(answer, ImageAnswer::ManifestMissing { .. })) {
            return true;
        }

        let latest = answers.iter().max_by_key(|(read_at, _)| *read_at);
        latest.is_some_and(|(_, answer)| answer.is_gone())
    }
}
