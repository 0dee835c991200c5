//! Which index to write for a Release whose image has been rebuilt with the same manifests.

use belay_api::{Release, release::ContainerImage};

use super::Target;
use crate::{digests::Digests, observed::ImageAnswer, selection::Versions};

/// The fixed tag names another index of a Release's image.
pub(crate) struct Rebuild {
    /// The tag's digest.
    pub(crate) index: String,
    /// What the plan sees in place of the source's answer.
    pub(crate) versions: Versions,
}

impl Target<'_> {
    /// The image as Belay last wrote it, which may be with a later index than the Release's own.
    pub(crate) fn written(&self, release: &Release, image: &ContainerImage) -> String {
        let stored = image.stored.as_deref().and_then(|stored| stored.split_once('@'));
        if let (Some((name, own)), Some((_, stored))) = (image.asked.split_once('@'), stored)
            && own != stored
            && Digests::of(release, &self.settings.prefix).indexes.iter().any(|one| one == stored)
        {
            return format!("{name}@{stored}");
        }
        image.asked.clone()
    }

    /// The digest that the fixed tag points to. After a rebuild, it is not the digest of the tag's version.
    pub(crate) fn polled_digest(&self) -> Option<&str> {
        let (_, pin) = self.versions()?.pinned()?;
        Some(self.rebuild.map_or(&pin.digest, |rebuild| &rebuild.index))
    }

    /// `image` with the digest that the fixed tag now points to, if that is another index of `version`
    /// and the registry has deleted `image`.
    pub(crate) fn replacement(&self, version: &str, image: &str) -> Option<String> {
        let (named, _) = self.versions()?.pinned()?;
        let index = self.polled_digest()?;
        let (name, digest) = image.split_once('@')?;
        let is_replaced = named.tag == version && digest != index && self.is_gone(image);
        is_replaced.then(|| format!("{name}@{index}"))
    }

    /// Whether the registry's answers show that no node can pull the image.
    pub(crate) fn is_gone(&self, image: &str) -> bool {
        let answers =
            self.observed.heads.get(image).into_iter().chain(self.observed.images.get(image));
        let answers: Vec<_> = answers.filter_map(|one| Some((one.read(), one.value()?))).collect();
        // A HEAD request succeeds even for an index whose manifests are missing, so a later successful
        // HEAD does not show that they are back.
        if answers.iter().any(|(_, answer)| matches!(answer, ImageAnswer::ManifestMissing { .. })) {
            return true;
        }
        answers.iter().max_by_key(|(read, _)| *read).is_some_and(|(_, answer)| answer.is_gone())
    }
}
