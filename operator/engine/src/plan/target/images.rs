//! The live images, and the repositories that new images must come from.

use belay_api::{Release, annotations::AnnotationKey, release::ContainerImage};

use super::Target;
use crate::{
    annotations::ContainerName,
    history::{images, last_activation, name, tag},
    image::{ImageRef, Repository},
    plan::{IntendedImage, findings::Stall},
};

impl<'a> Target<'a> {
    pub(crate) fn live(&self, container: &ContainerName) -> &'a str {
        self.workload.image(container).unwrap_or_default()
    }

    /// The image of the first followed container.
    pub(crate) fn live_image(&self) -> &'a str {
        self.config.containers.first().map(|one| self.live(one)).unwrap_or_default()
    }

    fn live_repository(&self, container: &ContainerName) -> Option<Repository> {
        Some(self.live(container).parse::<ImageRef>().ok()?.repository().clone())
    }

    /// Whether `image` is a different variant from the one that a container runs. A Rollback by digest
    /// removes the tag from the live image, so the variant is read from the active Release if possible.
    fn is_other_variant(&self, container: &ContainerName, image: &str) -> bool {
        let [own, other] = [self.asked_by_name(container), image].map(str::parse::<ImageRef>);
        own.ok().zip(other.ok()).is_some_and(|(own, other)| own.is_other_variant(&other))
    }

    /// Like [`Self::asked`], but finds the container in the active Release only by its name. `asked` may
    /// fall back on another container's image by comparing variants, so calling it from that comparison
    /// would recurse.
    fn asked_by_name(&self, container: &ContainerName) -> &'a str {
        let name = container.to_string();
        let image = self.active.into_iter().flat_map(images).find(|one| one.container == name);
        image.map_or(self.live(container), |image| &image.asked)
    }

    /// The first followed container with the same repository and variant. Both get the same image.
    pub(crate) fn leader<'s>(&'s self, container: &'s ContainerName) -> &'s ContainerName {
        let mut containers = self.config.containers.iter();
        let is_alike = |other: &&ContainerName| {
            *other == container
                || self.live_repository(container).is_none_or(|own| {
                    self.live_repository(other).is_some_and(|other| other.is_mirror_of(&own))
                        && !self.is_other_variant(container, self.asked_by_name(other))
                })
        };
        containers.find(is_alike).unwrap_or(container)
    }

    pub(crate) fn has_one_image(&self) -> bool {
        let containers = &self.config.containers;
        containers.iter().all(|one| Some(self.leader(one)) == containers.first())
    }

    /// A container's image in a Release. If Belay did not follow the container when the Release was
    /// made, this is another container's image of the same repository and variant, if there is one.
    pub(crate) fn image_in<'r>(
        &self,
        release: &'r Release,
        container: &ContainerName,
    ) -> Option<&'r ContainerImage> {
        let (all, text) = (images(release), container.to_string());
        let is_alike = |one: &&ContainerImage| {
            self.is_of_repository(container, &one.asked)
                && (self.has_one_image() || !self.is_other_variant(container, &one.asked))
        };
        all.iter()
            .find(|one| one.container == text)
            .or_else(|| all.iter().find(is_alike))
            .or_else(|| all.first().filter(|_| self.has_one_image()))
    }

    /// The running image as Belay asked for it. Admission or a Rollback by digest may have changed
    /// the live one.
    pub(crate) fn asked(&self, container: &ContainerName) -> &'a str {
        let recorded = self.active.and_then(|active| self.image_in(active, container));
        recorded.map_or(self.live(container), |image| &image.asked)
    }

    /// [`Self::asked`] for the first followed container.
    pub(crate) fn asked_image(&self) -> Option<ImageRef> {
        self.asked(self.config.containers.first()?).parse().ok()
    }

    pub(crate) fn pins_digest(&self, container: &ContainerName) -> bool {
        let asked = || self.asked(container).parse::<ImageRef>();
        self.config.digest.unwrap_or_else(|| asked().is_ok_and(|image| image.digest().is_some()))
    }

    /// The containers that were left on an earlier Release, and that the next apply takes along.
    /// Moving them sooner would start a rollout that nobody has asked for.
    pub(crate) fn joining(&self) -> Vec<&ContainerName> {
        if self.annotation(AnnotationKey::Container).is_some() {
            return Vec::new();
        }
        let joins = |container: &&ContainerName| {
            let Ok(live) = self.live(container).parse::<ImageRef>() else { return false };
            let has_live_tag = |earlier: &ContainerImage| {
                earlier.asked.parse::<ImageRef>().is_ok_and(|earlier| earlier.tag() == live.tag())
            };
            let ran = self.releases().filter(|release| last_activation(release).is_some());
            let mut owners = self.owners(container).iter();
            ran.flat_map(images).any(has_live_tag)
                && self.leader(container) != *container
                && owners.all(|owner| {
                    self.is_belay(owner) || self.is_tool(owner) || owner.is_kubectl_apply()
                })
        };
        self.config.left_out.iter().filter(joins).collect()
    }

    /// The images that deploy a Release.
    pub(crate) fn images_of(&self, release: &Release) -> Vec<IntendedImage> {
        let image = |container: &ContainerName| {
            let written = self.written(release, self.image_in(release, container)?);
            let image = self.replacement(tag(release), &written).unwrap_or(written);
            Some(IntendedImage { container: container.clone(), image })
        };
        self.config.containers.iter().chain(self.joining()).filter_map(image).collect()
    }

    /// What a Release records for a fixed tag's digest, which all followed containers share.
    pub(crate) fn pinned(&self, image: &str, digest: &str) -> Vec<ContainerImage> {
        let pinned = |container: &ContainerName| ContainerImage {
            container: container.to_string(),
            asked: image.to_owned(),
            stored: None,
            digest: Some(digest.to_owned()),
        };
        self.config.containers.iter().map(pinned).collect()
    }

    /// The images of a new release, one for each [leader](Self::leader). `image_tag` is that of the
    /// first container.
    pub(crate) fn next_images(
        &self,
        tag: &str,
        image_tag: &str,
    ) -> Result<Vec<IntendedImage>, (Stall, String)> {
        let first = self.asked_image();
        let image = |container: &ContainerName| {
            let repository =
                self.repository_of(container).map_err(|why| (Stall::RepositoryDiffers, why))?;
            let running = self.asked(container).parse::<ImageRef>().ok();
            let running = running.as_ref().and_then(ImageRef::tag);
            let is_fixed = self.config.repo.fixed_tag().is_some();
            let image_tag = if is_fixed || running == first.as_ref().and_then(ImageRef::tag) {
                Some(image_tag.to_owned())
            } else {
                // With `tag-template` or a registry's tags, every container would get the same variant.
                // Refuse a tag that would change this container's variant.
                self.image_tag_like(running, tag)
                    .filter(|new| !self.is_other_variant(container, &repository.with_tag(new)))
            };
            let image_tag = image_tag.ok_or_else(|| {
                let key = self.settings.prefix.key(AnnotationKey::Container);
                let message = format!(
                    "{container} runs {}, from which Belay cannot derive a tag of {}; set it to the \
                     running version once, or remove it from {key}",
                    self.live(container),
                    self.config.repo
                );
                (Stall::CannotCompare, message)
            })?;
            Ok(IntendedImage {
                container: container.clone(),
                image: repository.with_tag(&image_tag),
            })
        };
        self.config.containers.iter().filter(|one| self.leader(one) == *one).map(image).collect()
    }

    /// The repository of the first container's next image.
    pub(crate) fn repository(&self) -> Result<Repository, String> {
        self.repository_of(self.config.containers.first().ok_or("no container is followed")?)
    }

    fn repository_of(&self, container: &ContainerName) -> Result<Repository, String> {
        let live = self.live(container);
        let parsed = live.parse::<ImageRef>().map_err(|error| error.to_string())?;
        let asked = self.active_or_last().and_then(|one| self.image_in(one, container));
        let asked = asked.and_then(|one| one.asked.parse::<ImageRef>().ok());
        let asked = asked.as_ref().map(ImageRef::repository);
        let wanted = match (self.annotated_repository(container), asked) {
            (Some(image), _) => image,
            (None, Some(asked)) if asked.is_mirror_of(parsed.repository()) => asked,
            (None, _) => parsed.repository(),
        };
        if wanted.is_mirror_of(parsed.repository()) {
            return Ok(wanted.clone());
        }
        Err(format!("the live image {live} is not from {wanted}"))
    }

    /// The annotation `image`, unless it is about another followed container's repository.
    fn annotated_repository(&self, container: &ContainerName) -> Option<&Repository> {
        let image = self.config.image.as_ref()?;
        let names = |one: &ContainerName| {
            self.live_repository(self.leader(one)).is_some_and(|live| image.is_mirror_of(&live))
        };
        (names(container) || !self.config.containers.iter().any(names)).then_some(image)
    }

    /// Whether an image is from a container's repository or from a mirror of it.
    pub(crate) fn is_of_repository(&self, container: &ContainerName, image: &str) -> bool {
        let live = self.live_repository(self.leader(container));
        let ours = self.annotated_repository(container).or(live.as_ref());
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
