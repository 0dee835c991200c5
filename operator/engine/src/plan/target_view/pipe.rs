//! Uses the annotation `piped` to tell why `kubectl apply` has written an image.
//!
//! In a pipe, `belay` records the file's images there, and those that a person has accepted. Any
//! other image in its output is one that it has read from the cluster, which nobody has chosen.

use belay_api::{Release, annotations::AnnotationKey};
use belay_workload::image::has_digest;

use super::Target;
use crate::{
    annotations::annotation,
    history::{images, open_activation},
    stored::{piped::Piped, run_causes::Cause},
};

/// What has become of a file's images since its last pipe.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SinceLastPipe {
    Unchanged,
    /// A person has added a digest to the file's tag.
    DigestAdded,
}

impl<'a> Target<'a> {
    /// What the file said, if the last `kubectl apply` came through `belay`.
    pub(crate) fn piped(&self) -> Option<Piped> {
        let piped = Piped::parse(self.annotation(AnnotationKey::Piped)?)?;
        // A workload may have the annotation only for its replicas.
        if piped.images.is_empty() { None } else { Some(piped) }
    }

    /// The Release on which Belay has saved what the file said, and that text.
    pub(crate) fn saved_file(&self) -> Option<(&'a Release, &'a str)> {
        self.releases().find_map(|release| {
            let text = annotation(&release.metadata, &self.operator.prefix, AnnotationKey::Piped)?;
            Some((release, text))
        })
    }

    /// Compares the live images with those that the file had in the last pipe. `None` if they
    /// differ in more than a digest, or if this apply came through `belay` too.
    pub(crate) fn compare_with_saved_file(&self) -> Option<SinceLastPipe> {
        let saved = Piped::parse(self.saved_file()?.1)?;
        if self.piped().is_some() || !self.runs_file(&saved) {
            return None;
        }

        let mut containers = self.settings.containers.iter();
        let has_files_digests =
            containers.all(|name| saved.has_files_digest(name, self.live_image_of(name)));
        if has_files_digests || self.has_admission_added_digest() {
            return Some(SinceLastPipe::Unchanged);
        }
        Some(SinceLastPipe::DigestAdded)
    }

    fn has_admission_added_digest(&self) -> bool {
        let mut applied = self.releases().flat_map(images);
        applied.any(|image| {
            !has_digest(&image.asked) && image.stored.as_deref().is_some_and(has_digest)
        })
    }

    fn runs_file(&self, piped: &Piped) -> bool {
        let mut containers = self.settings.containers.iter();
        containers.all(|name| piped.is_from_file(name, self.live_image_of(name)) == Some(true))
    }

    fn is_written_by_kubectl_apply(&self) -> bool {
        matches!(self.other_owners()[..], [owner] if owner.is_any_kubectl_apply())
    }

    /// Whether `belay` has taken the live images, which are those of `release`, from the cluster.
    pub(crate) fn is_kept_by_pipe(&self, release: &Release) -> bool {
        if !self.is_written_by_kubectl_apply() {
            return false;
        }
        // `belay` cannot have read a version from this workload that has never run on it.
        let has_run_here = self.has_run_here(release);
        let Some(piped) = self.piped() else {
            return has_run_here && self.annotation(AnnotationKey::Piped) == Some(Piped::OLD_VALUE);
        };

        if self.runs_accepted_by(&piped) {
            false
        } else if self.runs_file(&piped) {
            // Until Belay's first update, the file chooses the image. After it, `belay` passes the
            // file's image only if that is the running one.
            has_run_here && self.release_annotation().is_some()
        } else {
            // A new workload gets the version of the deleted one, or that of its group.
            has_run_here || !self.has_history()
        }
    }

    /// Whether the active Release's run began with an image that `belay` had taken from the
    /// cluster.
    pub(crate) fn is_begun_by_pipe(&self) -> bool {
        let Some(active) = self.active else { return false };
        open_activation(active).is_some_and(|run| Cause::from_run(active, run).is_piped)
    }

    fn runs_accepted_by(&self, piped: &Piped) -> bool {
        self.settings.containers.iter().any(|name| piped.accepts(self.live_image_of(name)))
    }

    /// Whether kubectl has written an image that a person has accepted in a pipe.
    pub(super) fn is_accepted_in_pipe(&self) -> bool {
        self.is_written_by_kubectl_apply()
            && !self.owns_images()
            && self.piped().is_some_and(|piped| self.runs_accepted_by(&piped))
    }
}
