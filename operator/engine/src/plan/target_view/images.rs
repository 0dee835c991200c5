//! Works out which image each followed container runs, and which one it gets next.
//!
//! Containers of the same repository and variant (such as `-alpine`) always get the same image, so
//! the first of them stands for all. An image is *live* as the pod template has it, and *asked* as
//! Belay wrote it. The two differ if admission has rewritten it, for example to a mirror.

use std::str::FromStr;

use belay_api::{Release, annotations::AnnotationKey, release::ContainerImage};

use super::Target;
use crate::{
    annotations::ContainerName,
    history::{images, last_activation, name, tag},
    image::{ImageRef, Repository},
    observed::FieldOwner,
    plan::{IntendedImage, findings::Stall},
};

/// Why Belay cannot tell which repository a container's next image comes from.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RepositoryError {
    #[error("no container is followed")]
    NoContainer,
    #[error("{0}")]
    InvalidImage(<ImageRef as FromStr>::Err),
    #[error("the live image {live} is not from {wanted}")]
    Differs { live: String, wanted: String },
}

/// Why Belay cannot name the images of a new version, and the stall that reports it.
pub(crate) struct ImagesError {
    pub(crate) stall: Stall,
    pub(crate) message: String,
}

/// The repository of an image, or `None` if the image cannot be parsed.
pub(super) fn repository_of(image: &str) -> Option<Repository> {
    Some(image.parse::<ImageRef>().ok()?.repository().clone())
}

fn is_on_host(image: &str, host: &str) -> bool {
    image.parse::<ImageRef>().is_ok_and(|image| image.repository().host() == host)
}

impl<'a> Target<'a> {
    /// A container's image in the pod template.
    pub(crate) fn live_image_of(&self, container: &ContainerName) -> &'a str {
        self.workload.image(container).unwrap_or_default()
    }

    /// The image of the first followed container.
    pub(crate) fn live_image(&self) -> &'a str {
        self.settings.containers.first().map(|first| self.live_image_of(first)).unwrap_or_default()
    }

    fn live_repository(&self, container: &ContainerName) -> Option<Repository> {
        repository_of(self.live_image_of(container))
    }

    /// Whether `image` is a different variant from the one that a container runs. A Rollback by
    /// digest removes the tag from the live image, so the variant is read from the active Release
    /// if possible.
    fn is_other_variant(&self, container: &ContainerName, image: &str) -> bool {
        let Ok(running) = self.asked_by_name(container).parse::<ImageRef>() else { return false };
        image.parse::<ImageRef>().is_ok_and(|other| running.is_other_variant(&other, &self.order))
    }

    /// Like [`Self::asked_image_of`], but finds the container in the active Release only by its
    /// name. That method may fall back on another container's image by comparing variants, so
    /// calling it from that comparison would recurse.
    fn asked_by_name(&self, container: &ContainerName) -> &'a str {
        let name = container.to_string();
        let image = self.active.into_iter().flat_map(images).find(|image| image.container == name);
        image.map_or(self.live_image_of(container), |image| &image.asked)
    }

    /// The first followed container with the same repository and variant, which may be `container`
    /// itself. Both get the same image.
    pub(crate) fn first_with_same_image<'s>(
        &'s self,
        container: &'s ContainerName,
    ) -> &'s ContainerName {
        // The usual case needs no parsing.
        if self.settings.containers.first() == Some(container) {
            return container;
        }

        // An image that cannot be parsed has no repository to tell it from the first container's.
        let Some(repository) = self.live_repository(container) else {
            return self.settings.containers.first().unwrap_or(container);
        };

        for other in &self.settings.containers {
            if other == container {
                return other;
            }

            let has_same_repository =
                self.live_repository(other).is_some_and(|live| live.is_mirror_of(&repository));
            if has_same_repository && !self.is_other_variant(container, self.asked_by_name(other)) {
                return other;
            }
        }
        container
    }

    /// Whether all followed containers get the same image.
    pub(crate) fn has_one_image(&self) -> bool {
        let containers = &self.settings.containers;
        containers
            .iter()
            .all(|container| Some(self.first_with_same_image(container)) == containers.first())
    }

    /// A container's image in a Release. If Belay did not follow the container when the Release was
    /// made, this is another container's image of the same repository and variant, if there is one.
    pub(crate) fn image_in<'r>(
        &self,
        release: &'r Release,
        container: &ContainerName,
    ) -> Option<&'r ContainerImage> {
        let recorded = images(release);
        let name = container.to_string();
        if let Some(image_of_container) = recorded.iter().find(|image| image.container == name) {
            return Some(image_of_container);
        }

        let has_one_image = self.has_one_image();
        let alike = recorded.iter().find(|image| {
            self.is_of_repository(container, &image.asked)
                && (has_one_image || !self.is_other_variant(container, &image.asked))
        });
        // If all containers get the same image, the Release's first image is the one for this
        // container, even if it comes from another repository.
        if has_one_image { alike.or(recorded.first()) } else { alike }
    }

    /// The running image as Belay asked for it. Admission or a Rollback by digest may have changed
    /// the live one.
    pub(crate) fn asked_image_of(&self, container: &ContainerName) -> &'a str {
        let recorded = self.active.and_then(|active| self.image_in(active, container));
        recorded.map_or(self.live_image_of(container), |image| &image.asked)
    }

    /// [`Self::asked_image_of`] for the first followed container.
    pub(crate) fn asked_image(&self) -> Option<ImageRef> {
        self.asked_image_of(self.settings.containers.first()?).parse().ok()
    }

    /// Whether new images get a digest. Without the annotation `digest`, they do if the running
    /// image has one.
    pub(crate) fn pins_digest(&self, container: &ContainerName) -> bool {
        if let Some(is_requested) = self.settings.digest {
            return is_requested;
        }
        self.asked_image_of(container)
            .parse::<ImageRef>()
            .is_ok_and(|image| image.digest().is_some())
    }

    /// The containers that Belay does not follow yet, but that the next apply updates too, because
    /// they still run an earlier Release. Updating them sooner would start a rollout that nobody
    /// has asked for.
    pub(crate) fn joining_containers(&self) -> Vec<&ContainerName> {
        // The annotation `container` lists exactly the containers that the user wants updated.
        if self.annotation(AnnotationKey::Container).is_some() {
            return Vec::new();
        }
        self.settings.left_out.iter().filter(|container| self.joins(container)).collect()
    }

    /// Whether a container that Belay does not follow runs an earlier Release of a followed image.
    fn joins(&self, container: &ContainerName) -> bool {
        let Ok(live) = self.live_image_of(container).parse::<ImageRef>() else { return false };
        let runs_earlier_release = self
            .releases()
            .filter(|release| last_activation(release).is_some())
            .flat_map(images)
            .filter_map(|earlier| earlier.asked.parse::<ImageRef>().ok())
            .any(|earlier| earlier.tag() == live.tag());

        let shares_followed_image = || self.first_with_same_image(container) != container;
        // An image that a person has set by hand stays.
        let may_replace = |owner: &FieldOwner| {
            self.is_belay(owner) || self.is_tool(owner) || owner.is_kubectl_apply()
        };
        runs_earlier_release
            && shares_followed_image()
            && self.owners(container).iter().all(may_replace)
    }

    /// The images that deploy a Release.
    pub(crate) fn images_to_apply(&self, release: &Release) -> Vec<IntendedImage> {
        let mut intended = Vec::new();
        for container in self.settings.containers.iter().chain(self.joining_containers()) {
            let Some(recorded) = self.image_in(release, container) else { continue };
            let written = self.last_written_image(release, recorded);
            let image = self.rebuilt_image(tag(release), &written).unwrap_or(written);
            intended.push(IntendedImage { container: container.clone(), image });
        }
        intended
    }

    /// The images to record in the Release of a mutable tag's digest. All followed containers get
    /// the same one.
    pub(crate) fn pinned_images(&self, image: &str, digest: &str) -> Vec<ContainerImage> {
        self.settings
            .containers
            .iter()
            .map(|container| ContainerImage {
                container: container.to_string(),
                asked: image.to_owned(),
                stored: None,
                digest: Some(digest.to_owned()),
            })
            .collect()
    }

    /// The images of the new version `tag`. Containers that get the same image are listed once,
    /// under the first of them. `image_tag` is the new image tag of the first followed container.
    pub(crate) fn next_images(
        &self,
        tag: &str,
        image_tag: &str,
    ) -> Result<Vec<IntendedImage>, ImagesError> {
        let first = self.asked_image();
        let first_tag = first.as_ref().and_then(ImageRef::tag);

        let mut images = Vec::new();
        for container in &self.settings.containers {
            if self.first_with_same_image(container) != container {
                continue;
            }

            let repository = self.next_repository(container).map_err(|error| ImagesError {
                stall: Stall::RepositoryDiffers,
                message: error.to_string(),
            })?;
            let running = self.asked_image_of(container).parse::<ImageRef>().ok();
            let running_tag = running.as_ref().and_then(ImageRef::tag);
            let gets_first_containers_tag =
                self.settings.repo.mutable_tag().is_some() || running_tag == first_tag;
            let image = if gets_first_containers_tag {
                repository.with_tag(image_tag)
            } else {
                // The new tag gets the form of this container's own. With `tag-template` or a
                // registry's tags, every container gets the same form, so refuse a tag that would
                // change this container's variant.
                self.image_tag_like(running_tag, tag)
                    .map(|own_tag| repository.with_tag(&own_tag))
                    .filter(|image| !self.is_other_variant(container, image))
                    .ok_or_else(|| self.cannot_derive_tag(container))?
            };
            images.push(IntendedImage { container: container.clone(), image });
        }
        Ok(images)
    }

    fn cannot_derive_tag(&self, container: &ContainerName) -> ImagesError {
        let key = self.operator.prefix.key(AnnotationKey::Container);
        let message = format!(
            "{container} runs {}, from which Belay cannot derive a tag of {}; set it to the \
             running version once, or remove it from {key}",
            self.live_image_of(container),
            self.settings.repo
        );
        ImagesError { stall: Stall::CannotCompare, message }
    }

    /// The repository of the first container's next image.
    pub(crate) fn repository(&self) -> Result<Repository, RepositoryError> {
        let first = self.settings.containers.first().ok_or(RepositoryError::NoContainer)?;
        self.next_repository(first)
    }

    /// The repository of a container's next image. The annotation `image` decides. Without it,
    /// Belay keeps the repository that it last asked for, as long as the live one is a mirror of
    /// that.
    fn next_repository(&self, container: &ContainerName) -> Result<Repository, RepositoryError> {
        let live = self.live_image_of(container);
        let parsed = live.parse::<ImageRef>().map_err(RepositoryError::InvalidImage)?;
        let recorded = self.active_or_last().and_then(|release| self.image_in(release, container));
        let asked = recorded.and_then(|image| image.asked.parse::<ImageRef>().ok());

        let wanted = if let Some(annotated) = self.annotated_repository(container) {
            annotated
        } else if let Some(asked) = &asked
            && asked.repository().is_mirror_of(parsed.repository())
        {
            asked.repository()
        } else {
            parsed.repository()
        };
        if !wanted.is_mirror_of(parsed.repository()) {
            return Err(RepositoryError::Differs {
                live: live.to_owned(),
                wanted: wanted.to_string(),
            });
        }
        Ok(wanted.clone())
    }

    /// The annotation `image`, unless it is about another followed container's repository.
    fn annotated_repository(&self, container: &ContainerName) -> Option<&Repository> {
        let annotated = self.settings.image.as_ref()?;
        if self.runs_mirror_of(container, annotated) {
            return Some(annotated);
        }

        let is_about_another =
            self.settings.containers.iter().any(|other| self.runs_mirror_of(other, annotated));
        if is_about_another { None } else { Some(annotated) }
    }

    fn runs_mirror_of(&self, container: &ContainerName, repository: &Repository) -> bool {
        let live = self.live_repository(self.first_with_same_image(container));
        live.is_some_and(|live| repository.is_mirror_of(&live))
    }

    /// Whether an image is from a container's repository or from a mirror of it.
    pub(crate) fn is_of_repository(&self, container: &ContainerName, image: &str) -> bool {
        let live = self.live_repository(self.first_with_same_image(container));
        let Some(expected) = self.annotated_repository(container).or(live.as_ref()) else {
            return false;
        };
        image.parse::<ImageRef>().is_ok_and(|image| image.repository().is_mirror_of(expected))
    }

    /// Whether an image's registry is one that the workload runs from, that its `image` annotation
    /// names, or that Belay last asked for before admission rewrote it.
    pub(crate) fn uses_registry_of(&self, image: &str) -> bool {
        let Ok(image) = image.parse::<ImageRef>() else { return false };
        let host = image.repository().host();

        let containers = &self.settings.containers;
        let applied = self.active.filter(|active| self.has_applied(active));
        containers.iter().any(|container| is_on_host(self.live_image_of(container), host))
            || self.settings.image.as_ref().is_some_and(|image| image.host() == host)
            || applied.into_iter().flat_map(images).any(|image| is_on_host(&image.asked, host))
    }

    /// Whether the live images are those that Belay applied for this Release.
    pub(crate) fn has_applied(&self, release: &Release) -> bool {
        self.owns_images() && self.release_annotation() == Some(name(release))
    }
}
