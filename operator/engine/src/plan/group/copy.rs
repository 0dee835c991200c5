//! Gives a member its own Release of a version that only other members have run.

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{Release, release::ContainerImage};

use crate::{
    history::{images, remark, tag, version},
    plan::{
        Step,
        common::objects::update_release,
        findings::Findings,
        new_release::{Origin, create_release},
        target::Target,
    },
};

pub(crate) struct Copy<'r> {
    theirs: &'r Release,
    /// One for each followed container, so never empty.
    images: Vec<ContainerImage>,
}

impl<'r> Copy<'r> {
    /// `None` if the target's images of that version cannot be derived. If the target already has a
    /// Release of that version with images, those are used.
    pub(crate) fn of(target: &Target<'_>, theirs: &'r Release) -> Option<Self> {
        let name = target.release_name(tag(theirs));
        let own = target.history.release(&name);
        if let Some(own) = own.filter(|own| !images(own).is_empty()) {
            return Some(Self { theirs, images: images(own).to_vec() });
        }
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
        let containers = target.config.containers.iter().map(|container| {
            let own = &leaders.iter().find(|one| one.container == *target.leader(container))?.image;
            let is_same = |one: &&ContainerImage| {
                one.asked == *own || one.asked.split_once('@').is_some_and(|(name, _)| name == own)
            };
            let same = images(theirs).iter().find(is_same);
            Some(ContainerImage {
                container: container.to_string(),
                asked: same.map_or(own, |same| &same.asked).clone(),
                stored: None,
                digest: (own.split_once('@').map(|(_, digest)| digest.to_owned()))
                    .or_else(|| same?.digest.clone()),
            })
        });
        let images: Vec<_> = containers.collect::<Option<_>>()?;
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
        let Some(own) = target.history.release(&target.release_name(version)) else {
            let remark = remark(self.theirs).map(str::to_owned);
            return Break(create_release(target, version, Origin::Source, remark, findings));
        };
        update_release(own, |status| status.images = self.images).map_or(Continue(own), Break)
    }
}
