//! The live images, and the repository that new images must come from.

use belay_api::Release;

use super::Target;
use crate::{
    annotations::ContainerName,
    history::{first_image, image_for, images, name},
    image::{ImageRef, Repository},
    plan::IntendedImage,
};

impl<'a> Target<'a> {
    pub(crate) fn live(&self, container: &ContainerName) -> &'a str {
        self.workload.image(container).unwrap_or_default()
    }

    /// The image of the first followed container.
    pub(crate) fn live_image(&self) -> &'a str {
        self.config.containers.first().map(|one| self.live(one)).unwrap_or_default()
    }

    /// The running image as Belay asked for it. Admission or a Rollback by digest may have changed
    /// the live one.
    pub(crate) fn asked_image(&self) -> Option<ImageRef> {
        let recorded = self.active.zip(self.config.containers.first());
        let recorded = recorded.and_then(|(active, container)| image_for(active, container));
        recorded.map_or(self.live_image(), |image| &image.asked).parse().ok()
    }

    pub(crate) fn pins_digest(&self) -> bool {
        let is_pinned = || self.asked_image().is_some_and(|image| image.digest().is_some());
        self.config.digest.unwrap_or_else(is_pinned)
    }

    /// The images that deploy a Release.
    pub(crate) fn images_of(&self, release: &Release) -> Vec<IntendedImage> {
        let image = |container: &ContainerName| {
            let image = image_for(release, container)?.asked.clone();
            Some(IntendedImage { container: container.clone(), image })
        };
        self.config.containers.iter().filter_map(image).collect()
    }

    /// The repository of the next image.
    pub(crate) fn repository(&self) -> Result<Repository, String> {
        let live = self.live_image();
        let parsed = live.parse::<ImageRef>().map_err(|error| error.to_string())?;
        let asked =
            self.active_or_last().and_then(|one| first_image(one)?.parse::<ImageRef>().ok());
        let wanted = match (&self.config.image, asked.as_ref().map(ImageRef::repository)) {
            (Some(image), _) => image,
            (None, Some(asked)) if asked.is_mirror_of(parsed.repository()) => asked,
            (None, _) => parsed.repository(),
        };
        if wanted.is_mirror_of(parsed.repository()) {
            return Ok(wanted.clone());
        }
        Err(format!("{live} is live, which is not of {wanted}"))
    }

    /// Whether an image is from the target's repository or from a mirror of it.
    pub(crate) fn is_of_repository(&self, image: &str) -> bool {
        let live = self.live_image().parse::<ImageRef>().ok();
        let ours = self.config.image.as_ref().or(live.as_ref().map(ImageRef::repository));
        let image = image.parse::<ImageRef>().ok();
        image.zip(ours).is_some_and(|(image, ours)| image.repository().is_mirror_of(ours))
    }

    /// Whether an image's registry is one that the workload runs from, that its `image` annotation
    /// names, or that Belay last asked for before admission rewrote it.
    pub(crate) fn uses_registry_of(&self, image: &str) -> bool {
        let Ok(image) = image.parse::<ImageRef>() else { return false };
        let host = image.repository().host();
        let is_there = |image: &str| {
            image.parse::<ImageRef>().is_ok_and(|image| image.repository().host() == host)
        };
        let applied = self.active.filter(|active| self.has_applied(active));
        self.config.containers.iter().any(|container| is_there(self.live(container)))
            || self.config.image.as_ref().is_some_and(|image| image.host() == host)
            || applied.into_iter().flat_map(images).any(|image| is_there(&image.asked))
    }

    /// Whether the live images are those that Belay applied for this Release.
    pub(crate) fn has_applied(&self, release: &Release) -> bool {
        self.owns_images() && self.annotated() == Some(name(release))
    }
}
