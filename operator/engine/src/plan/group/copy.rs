//! Gives a member its own Release of a version that only other members have run.
//!
//! A member that joins late needs one to follow its group's rollback. It cannot use the other
//! member's Release, whose images may come from other repositories.

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{Release, release::ContainerImage};

use crate::{
    annotations::ContainerName,
    history::{images, remark, tag, version},
    image::{digest_of, is_spelled_as},
    plan::{
        Step,
        common::objects::update_release,
        findings::Findings,
        new_release::{Origin, create_release},
        target_view::Target,
    },
};

/// The Release that a target would have of another member's version.
pub(crate) struct ReleaseCopy<'r> {
    /// The other member's Release.
    original: &'r Release,
    /// One for each followed container, so never empty.
    images: Vec<ContainerImage>,
}

impl<'r> ReleaseCopy<'r> {
    /// Derives the target's images of that version, or returns `None` if it cannot. If the target
    /// already has a Release of that version with images, those are used.
    pub(crate) fn from_peer_release(target: &Target<'_>, original: &'r Release) -> Option<Self> {
        let name = target.release_name(tag(original));
        let own = target.history.release(&name);
        if let Some(own) = own.filter(|own| !images(own).is_empty()) {
            return Some(Self { original, images: images(own).to_vec() });
        }
        // Another target's Release has this name, so the copy could not be created.
        if own.is_none() && target.is_name_taken(&name) {
            return None;
        }

        let image_tag = match target.settings.repo.mutable_tag() {
            Some(mutable_tag) if version(original).is_digest() => {
                format!("{mutable_tag}@{}", images(original).first()?.digest.as_ref()?)
            }
            // With a mutable tag, an image can be derived only from a digest.
            Some(_) => return None,
            // Such a version is named after its image's tag, which no form applies to.
            None if target.has_no_order(original) && target.choice_of(tag(original)).is_some() => {
                tag(original).to_owned()
            }
            None => target.image_tag(&target.tag_form(), tag(original))?,
        };
        let next_images = target.next_images(tag(original), &image_tag).ok()?;

        let mut images = Vec::new();
        for container in &target.settings.containers {
            // Of the containers that get the same image, `next_images` lists only the first.
            let listed = target.first_with_same_image(container);
            let intended = next_images.iter().find(|intended| intended.container == *listed)?;
            images.push(copy_image(original, container, &intended.image));
        }
        (!images.is_empty()).then_some(Self { original, images })
    }

    /// The first container's image.
    pub(crate) fn image(&self) -> &str {
        self.images.first().map_or("", |image| &image.asked)
    }

    pub(crate) fn images(&self) -> impl Iterator<Item = &str> {
        self.images.iter().map(|image| image.asked.as_str())
    }

    /// Continues once the target has the Release. Until then, it breaks with the write that creates
    /// the Release or stores its images.
    pub(crate) fn store<'a>(
        self,
        target: &Target<'a>,
        findings: &mut Findings,
    ) -> ControlFlow<Step, &'a Release> {
        let version = tag(self.original);
        let Some(own) = target.release_of(version) else {
            let remark = remark(self.original).map(str::to_owned);
            return Break(create_release(target, version, Origin::Source, remark, findings));
        };
        match update_release(own, |status| status.images = self.images) {
            Some(step) => Break(step),
            None => Continue(own),
        }
    }
}

/// What the copy records for a container that gets the image `own`. If the other member runs the
/// same image, its digest is kept.
fn copy_image(original: &Release, container: &ContainerName, own: &str) -> ContainerImage {
    let same = images(original).iter().find(|image| is_spelled_as(own, &image.asked));
    let digest = match digest_of(own) {
        Some(digest) => Some(digest.to_owned()),
        None => same.and_then(|same| same.digest.clone()),
    };

    ContainerImage {
        container: container.to_string(),
        asked: same.map_or(own, |same| &same.asked).to_owned(),
        stored: None,
        digest,
    }
}
