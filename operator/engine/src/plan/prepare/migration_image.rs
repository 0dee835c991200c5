//! Checks the images that only a migration's Job runs.
//!
//! With a mutable tag, such an image and the application's image may come from different builds,
//! because a pipeline pushes them one after the other. So both must have the same revision label,
//! and the Release records the digest of the migration's image that matched.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{Release, annotations::AnnotationKey, target::Gate};

use super::{check::Check, image};
use crate::{
    annotations::LiveContainer,
    history::{has_digest_or_label, images},
    image::{ImageRef, has_digest, without_digest},
    migration::JobWrite,
    plan::{
        IntendedImage, StageOutcome,
        common::objects::write_digests,
        findings::{ClosedGate, Findings},
        group, migration,
        source::registry,
        target_view::Target,
    },
    selection::Candidate,
    stored::{approved::Approved, digests::Digests},
    support::text,
};

const REVISION_LABEL: &str = "org.opencontainers.image.revision";
/// Messages show at most this much of a revision, which is the length of a Git commit's hash.
const MAX_SHOWN_REVISION: usize = 40;

/// Checks the images of a new Job that no member has checked.
pub(super) fn check_job(
    target: &Target<'_>,
    candidate: &Candidate,
    release: &Release,
    mut write: JobWrite,
    findings: &mut Findings,
) -> Check<JobWrite> {
    if let JobWrite::Create { images: containers, .. } = &mut write {
        let release_images: Vec<_> =
            images(release).iter().map(|image| image.asked.as_str()).collect();
        JobImages { target, candidate, release, release_images: &release_images }
            .check(containers, findings)?;
    }
    Continue(write)
}

/// Records the digests of the migration's images before a Release asks for approval, so that the
/// approval covers them. The Release is about to get `release_images`.
pub(super) fn record_before_approval(
    target: &Target<'_>,
    candidate: &Candidate,
    release: &Release,
    release_images: &[&str],
    findings: &mut Findings,
) -> Check {
    // Only with a mutable tag does a Release record the digests of the migration's images.
    if target.settings.repo.mutable_tag().is_none() {
        return Continue(());
    }
    match migration::planned_images(target, release, release_images, findings)? {
        Some(mut containers) => JobImages { target, candidate, release, release_images }
            .check(&mut containers, findings),
        None => Continue(()),
    }
}

/// Whether the candidate last waited for an image. Its Release may then have its own images
/// already, but not those of the migration.
pub(super) fn was_waiting(target: &Target<'_>, candidate: &Candidate) -> bool {
    target.stored_candidates().iter().any(|stored| {
        stored.tag == candidate.tag && stored.known_gate() == Some(Gate::WaitingForImage)
    })
}

/// Checks the images of one candidate's migration.
struct JobImages<'t, 'a> {
    target: &'t Target<'a>,
    candidate: &'t Candidate,
    release: &'t Release,
    /// The application's images in `release`, which may not be stored in its status yet.
    release_images: &'t [&'t str],
}

/// An image's revision label.
struct RevisionLabel<'a> {
    value: &'a str,
    /// The value on one line, shortened for a message.
    shown: String,
}

impl JobImages<'_, '_> {
    /// Checks the containers' images, pins them if they must be, and records those digests.
    fn check(&self, containers: &mut [LiveContainer], findings: &mut Findings) -> Check {
        let Self { target, release, .. } = *self;
        let checked = self.checked_images();
        let digests = Digests::from_release(release, &target.operator.prefix);

        let mut pinned = Vec::new();
        for container in containers {
            if is_among(&container.image, &checked) {
                continue;
            }
            if target.settings.repo.mutable_tag().is_some() {
                container.image = self.pin(&container.image, &digests.migration, findings)?;
                pinned.push(container.image.clone());
            } else {
                container.image = self.check_image(&container.image, findings)?.image;
            }
        }

        if pinned == digests.migration {
            return Continue(());
        }
        let digests = Digests { migration: pinned, ..digests };
        Break(StageOutcome::Write(write_digests(release, &digests)))
    }

    /// The images of this version that a member has checked already.
    fn checked_images(&self) -> Vec<ImageRef> {
        let of_group = group::releases(self.target, &self.candidate.tag).flat_map(images);
        let checked =
            self.release_images.iter().copied().chain(of_group.map(|image| image.asked.as_str()));
        checked.filter_map(|image| image.parse().ok()).collect()
    }

    /// Checks one of the Job's images as if the workload's first followed container were to run it.
    fn check_image(&self, image: &str, findings: &mut Findings) -> Check<image::CheckedImage> {
        let Some(container) = self.target.settings.containers.first().cloned() else {
            return Break(StageOutcome::Idle);
        };
        let image = IntendedImage { container, image: image.to_owned() };
        image::check(self.target, self.candidate, image, findings)
    }

    /// Whether the migration's image may still be that of the running version, although its
    /// revision matches.
    ///
    /// An image inherits the labels of its base image, so a revision that the active Release has
    /// too proves nothing. Then only a digest that differs from that Release's shows a new
    /// migration.
    fn may_be_earlier(&self, image: &str, pinned: &str, revision: &str) -> bool {
        let Some(active) = self.target.active else { return false };
        let has_same_revision = has_digest_or_label(active, revision);
        if !has_same_revision {
            return false;
        }

        let earlier_images = Digests::from_release(active, &self.target.operator.prefix).migration;
        let prefix = format!("{image}@");
        let earlier = earlier_images.iter().find(|earlier| earlier.starts_with(&prefix));
        earlier.is_none_or(|earlier| earlier == pinned)
    }

    /// Whether a person approves these digests before they run.
    fn has_approver(&self) -> bool {
        self.candidate.gate == Some(Gate::Approval)
            || Approved::from_release_if_valid(self.release, &self.target.operator.prefix).is_some()
    }

    /// Pins `image` to the build that matches the candidate: to the recorded digest while the
    /// registry has it, or else to the tag's current digest.
    fn pin(&self, image: &str, recorded: &[String], findings: &mut Findings) -> Check<String> {
        let Self { target, candidate, release_images, .. } = *self;
        let recorded =
            recorded.iter().find(|pinned| has_digest(pinned) && without_digest(pinned) == image);
        if let Some(recorded) = recorded
            && !target.is_gone(recorded)
        {
            return Continue(self.check_image(recorded, findings)?.image);
        }

        let pinned = match self.check_image(image, findings)?.digest {
            Some(digest) => format!("{image}@{digest}"),
            None => image.to_owned(),
        };
        let application = release_images.first().copied().unwrap_or_default();
        let Some(message) = self.describe_mismatch(image, &pinned, application) else {
            return Continue(pinned);
        };

        // The matching image may be pushed soon after the application's, so keep asking for it.
        let pin = target.listed_version(&candidate.tag).and_then(|version| version.pin.as_ref());
        let pushed = pin.map(|pin| pin.since);
        registry::poll(target, image, pushed, findings);
        findings.stop_at_gate(&candidate.tag, ClosedGate::new(Gate::WaitingForImage, message));
        Break(StageOutcome::Idle)
    }

    /// Why the migration's `image` may be from another build than the `application`'s image.
    /// `pinned` is `image` with its current digest.
    fn describe_mismatch(&self, image: &str, pinned: &str, application: &str) -> Option<String> {
        let Some(migration_revision) = self.revision(image) else {
            return Some(format!("the migration's image {image} lacks the label {REVISION_LABEL}"));
        };
        // If the registry has deleted the application's index, the label is read from the index
        // that a rebuild of the same image has pushed in its place.
        let rebuilt = self.target.rebuilt_image(&self.candidate.tag, application);
        let Some(revision) = self.revision(rebuilt.as_deref().unwrap_or(application)) else {
            return Some(format!(
                "it lacks the label {REVISION_LABEL}, which ties the migration's image to it"
            ));
        };

        if migration_revision.value != revision.value {
            return Some(format!(
                "its image has the revision {}, but the migration's image {image} has {}",
                revision.shown, migration_revision.shown
            ));
        }
        // The labels cannot settle this doubt, so a person who approves the digests may.
        if self.may_be_earlier(image, pinned, revision.value) && !self.has_approver() {
            return Some(format!(
                "its revision {} is also the running one's, perhaps from a base image, so {image} \
                 may be an earlier migration; build both images with their own label \
                 {REVISION_LABEL}, or set {} to all and approve it",
                revision.shown,
                self.target.operator.prefix.key(AnnotationKey::Approval)
            ));
        }
        None
    }

    fn revision(&self, image: &str) -> Option<RevisionLabel<'_>> {
        let answer = self.target.observed.images.get(image)?.value()?;
        let value = answer.details()?.revision.as_deref()?;
        let shown = text::one_line(value, MAX_SHOWN_REVISION)?;
        Some(RevisionLabel { value, shown })
    }
}

/// Whether `images` has one with the same tag, in the same repository or a mirror of it.
fn is_among(image: &str, images: &[ImageRef]) -> bool {
    let Ok(image) = image.parse::<ImageRef>() else { return false };
    images.iter().any(|other| {
        other.repository().is_mirror_of(image.repository()) && other.tag() == image.tag()
    })
}
