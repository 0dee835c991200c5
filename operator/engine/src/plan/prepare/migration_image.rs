//! Checks the images that only a migration's Job runs.
//!
//! With a fixed tag, such an image and the application's image may come from different builds, because a
//! pipeline pushes them one after the other. So both must have the same revision label, and the Release
//! records the digest of the migration's image that matched.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{Release, annotations::AnnotationKey, target::Gate};

use super::{Check, image};
use crate::{
    annotations::LiveContainer,
    approval::Approved,
    digests::Digests,
    history::{images, is_digest_called},
    image::ImageRef,
    migration::JobWrite,
    plan::{
        IntendedImage, Outcome,
        findings::Findings,
        group, migration,
        source::{rebuild, registry},
        target::Target,
    },
    selection::Candidate,
    text,
};

const REVISION: &str = "org.opencontainers.image.revision";

/// Checks the images of a new Job that no member has checked.
pub(super) fn check_job(
    target: &Target<'_>,
    candidate: &Candidate,
    release: &Release,
    mut write: JobWrite,
    findings: &mut Findings,
) -> Check<JobWrite> {
    if let JobWrite::Create { images: containers, .. } = &mut write {
        let own: Vec<_> = images(release).iter().map(|one| one.asked.as_str()).collect();
        Job { target, candidate, release, own: &own }.check(containers, findings)?;
    }
    Continue(write)
}

/// Records the digests of the migration's images before a Release is offered for approval, so that the
/// approval covers them. `own` are the images that the Release is about to get.
pub(super) fn record_for_offer(
    target: &Target<'_>,
    candidate: &Candidate,
    release: &Release,
    own: &[&str],
    findings: &mut Findings,
) -> Check {
    if target.config.repo.fixed_tag().is_none() {
        return Continue(());
    }
    match migration::planned_images(target, release, own, findings)? {
        Some(mut containers) => {
            Job { target, candidate, release, own }.check(&mut containers, findings)
        }
        None => Continue(()),
    }
}

/// Whether the candidate last waited for an image. Its Release may then have its own images
/// already, but not those of the migration.
pub(super) fn was_waiting(target: &Target<'_>, candidate: &Candidate) -> bool {
    let mut stored = target.stored.into_iter().flat_map(|status| &status.candidates);
    stored.any(|shown| {
        shown.tag == candidate.tag && shown.known_gate() == Some(Gate::WaitingForImage)
    })
}

/// The migration of one candidate.
struct Job<'t, 'a> {
    target: &'t Target<'a>,
    candidate: &'t Candidate,
    release: &'t Release,
    /// The images of the Release.
    own: &'t [&'t str],
}

impl Job<'_, '_> {
    fn check(&self, containers: &mut [LiveContainer], findings: &mut Findings) -> Check {
        let Self { target, candidate, release, own } = *self;
        let of_group = group::releases(target, &candidate.tag).flat_map(images);
        let checked = own.iter().copied().chain(of_group.map(|one| one.asked.as_str()));
        let checked: Vec<ImageRef> = checked.filter_map(|one| one.parse().ok()).collect();
        let is_checked = |own: ImageRef| {
            let is_alike = |one: &ImageRef| one.repository().is_mirror_of(own.repository());
            checked.iter().any(|one| is_alike(one) && one.tag() == own.tag())
        };
        let (digests, mut pinned) = (Digests::of(release, &target.settings.prefix), Vec::new());
        for container in containers.iter_mut().filter(|it| !it.image.parse().is_ok_and(is_checked))
        {
            if target.config.repo.fixed_tag().is_some() {
                container.image = self.pin(&container.image, &digests.migration, findings)?;
                pinned.push(container.image.clone());
            } else {
                container.image = self.ask(&container.image, findings)?.image;
            }
        }
        if pinned == digests.migration {
            return Continue(());
        }
        Break(Outcome::Write(rebuild::write(release, &Digests { migration: pinned, ..digests })))
    }

    fn ask(&self, image: &str, findings: &mut Findings) -> Check<image::Checked> {
        let Some(container) = self.target.config.containers.first().cloned() else {
            return Break(Outcome::Idle);
        };
        let image = IntendedImage { container, image: image.to_owned() };
        image::check(self.target, self.candidate, image, findings)
    }

    /// Images inherit their base's labels, so a revision that the active Release has too ties
    /// nothing together. Then only a digest that differs from that Release's shows a new migration.
    fn may_be_earlier(&self, image: &str, pinned: &str, revision: &str) -> bool {
        let active = self.target.active.filter(|active| is_digest_called(active, revision));
        active.is_some_and(|active| {
            let ran = Digests::of(active, &self.target.settings.prefix).migration;
            let prefix = format!("{image}@");
            ran.iter()
                .find(|earlier| earlier.starts_with(&prefix))
                .is_none_or(|earlier| earlier == pinned)
        })
    }

    /// Whether a person approves these digests before they run.
    fn has_person(&self) -> bool {
        self.candidate.gate == Some(Gate::Approval)
            || Approved::valid(self.release, &self.target.settings.prefix).is_some()
    }

    /// Pins `image` to the build that matches the candidate: to the recorded digest while the registry
    /// has it, or else to the tag's current digest.
    fn pin(&self, image: &str, recorded: &[String], findings: &mut Findings) -> Check<String> {
        let Self { target, candidate, own, .. } = *self;
        let is_of_image =
            |one: &&String| one.split_once('@').is_some_and(|(name, _)| name == image);
        if let Some(recorded) = recorded.iter().find(is_of_image)
            && !target.is_gone(recorded)
        {
            return Continue(self.ask(recorded, findings)?.image);
        }
        let digest = self.ask(image, findings)?.digest;
        let application = own.first().copied().unwrap_or_default();
        let asked = target.replacement(&candidate.tag, application);
        let revision = |image: &str| {
            let details = target.observed.images.get(image)?.value()?.details()?;
            text::one_line(details.revision.as_ref()?, 40).zip(details.revision.as_ref())
        };
        let message = match (revision(image), revision(asked.as_deref().unwrap_or(application))) {
            (Some((shown, its)), Some((_, ours))) if its == ours => {
                let pinned = digest.map_or(image.to_owned(), |digest| format!("{image}@{digest}"));
                if !self.may_be_earlier(image, &pinned, ours) || self.has_person() {
                    return Continue(pinned);
                }
                format!(
                    "its revision {shown} is also the running one's, perhaps from a base image, so \
                     {image} may be an earlier migration; build both images with their own label \
                     {REVISION}, or set {} to all and approve it",
                    target.settings.prefix.key(AnnotationKey::Approval)
                )
            }
            (Some((its, _)), Some((ours, _))) => format!(
                "its image has the revision {ours}, but the migration's image {image} has {its}"
            ),
            (None, _) => format!("the migration's image {image} lacks the label {REVISION}"),
            (_, None) => {
                format!("it lacks the label {REVISION}, which ties the migration's image to it")
            }
        };
        let pushed = target.version(&candidate.tag).and_then(|one| Some(one.pin.as_ref()?.since));
        registry::poll(target, image, pushed, findings);
        findings.gate(&candidate.tag, Gate::WaitingForImage, message);
        Break(Outcome::Idle)
    }
}
