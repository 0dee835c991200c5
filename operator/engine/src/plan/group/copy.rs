//! Gives a member its own Release of a version that only other members have run.
//!
//! A member that joins late needs one to follow its group's rollback. It cannot use the other
//! member's Release, whose images may come from other repositories.

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{Release, release::ContainerImage};

use crate::{
    annotations::ContainerName,
    history::{images, remark, tag, version},
    plan::{
        Step,
        common::objects::update_release,
        findings::Findings,
        new_release::{Origin, create_release},
        target::Target,
    },
};

/// The Release that a target would have of another member's version.
pub(crate) struct ReleaseCopy<'r> {
    theirs: &'r Release,
    /// One for each followed container, so never empty.
    images: Vec<ContainerImage>,
}

impl<'r> ReleaseCopy<'r> {
    /// Derives the target's images of that version, or returns `None` if it cannot. If the target
    /// already has a Release of that version with images, those are used.
    pub(crate) fn from_peer_release(target: &Target<'_>, theirs: &'r Release) -> Option<Self> {
        let name = target.release_name(tag(theirs));
        let own = target.history.release(&name);
        if let Some(own) = own.filter(|own| !images(own).is_empty()) {
            return Some(Self { theirs, images: images(own).to_vec() });
        }
        // Another target's Release has this name, so the copy could not be created.
        if own.is_none() && target.is_name_taken(&name) {
            return None;
        }

        let image_tag = match target.config.repo.fixed_tag() {
            Some(fixed) if version(theirs).is_digest() => {
                format!("{fixed}@{}", images(theirs).first()?.digest.as_ref()?)
            }
            Some(_) => return None,
            None => target.image_tag(&target.tag_form(), tag(theirs))?,
        };
        let leaders = target.next_images(tag(theirs), &image_tag).ok()?;

        let mut images = Vec::new();
        for container in &target.config.containers {
            let leader = target.leader(container);
            let own = leaders.iter().find(|intended| intended.container == *leader)?;
            images.push(copy_image(theirs, container, &own.image));
        }
        (!images.is_empty()).then_some(Self { theirs, images })
    }

    /// The first container's image.
    pub(crate) fn image(&self) -> &str {
        self.images.first().map_or("", |image| &image.asked)
    }

    pub(crate) fn images(&self) -> impl Iterator<Item = &str> {
        self.images.iter().map(|image| image.asked.as_str())
    }

    /// Continues once the target has the Release.
    pub(crate) fn store<'a>(
        self,
        target: &Target<'a>,
        findings: &mut Findings,
    ) -> ControlFlow<Step, &'a Release> {
        let version = tag(self.theirs);
        let Some(own) = target.release_of(version) else {
            let remark = remark(self.theirs).map(str::to_owned);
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
fn copy_image(theirs: &Release, container: &ContainerName, own: &str) -> ContainerImage {
    let same = images(theirs).iter().find(|image| {
        image.asked == own || image.asked.split_once('@').is_some_and(|(name, _)| name == own)
    });
    let digest = match own.split_once('@') {
        Some((_, digest)) => Some(digest.to_owned()),
        None => same.and_then(|same| same.digest.clone()),
    };

    ContainerImage {
        container: container.to_string(),
        asked: same.map_or(own, |same| &same.asked).to_owned(),
        stored: None,
        digest,
    }
}
