//! Tells from the post-renderer's mark what an image means that Helm has written.
//!
//! The rule is that **undoing an upgrade that used `belay` leaves the version that ran just before
//! that upgrade.** It does not matter whether Helm or a person started the rollback. Two rollbacks
//! are not covered, because people use them to go back on purpose: one after an update that came
//! later than the upgrade, and one that restores an image of an older revision.

use belay_api::{Release, annotations::AnnotationKey, release::Activation};
use belay_workload::UpgradeMark;
use jiff::Timestamp;

use super::Target;
use crate::{
    annotations::{annotation, is_helm},
    history::{
        Began, activations, began, images, is_applied, is_same, last_activation, open_activation,
    },
    image::ImageRef,
};

impl<'a> Target<'a> {
    pub(crate) fn mark_on_workload(&self) -> Option<UpgradeMark> {
        UpgradeMark::parse(self.annotation(AnnotationKey::HelmUpgrade)?)
    }

    /// The Release on which Belay has saved a mark.
    pub(crate) fn keeper_of_mark(&self) -> Option<&'a Release> {
        self.releases().find(|release| self.mark_on(release).is_some())
    }

    pub(crate) fn saved_mark(&self) -> Option<UpgradeMark> {
        let saved = UpgradeMark::parse(self.mark_on(self.keeper_of_mark()?)?)?;
        // The mark of a deleted workload says nothing about this one.
        (saved.time() >= self.workload.created).then_some(saved)
    }

    fn mark_on(&self, release: &'a Release) -> Option<&'a str> {
        annotation(&release.metadata, &self.settings.prefix, AnnotationKey::HelmUpgrade)
    }

    /// The mark of the last upgrade. The one on the workload may be older than the saved one,
    /// because `--force` and `kubectl rollout undo` bring old annotations back.
    pub(crate) fn upgrade_mark(&self) -> Option<UpgradeMark> {
        match (self.mark_on_workload(), self.saved_mark()) {
            (Some(own), Some(saved)) if own.time() < saved.time() || own.is_like(&saved) => {
                Some(saved)
            }
            (own, saved) => own.or(saved),
        }
    }

    /// The followed images that Helm owns, each with the time of Helm's last write to the workload.
    /// Helm wrote the image no later than that.
    fn images_by_helm(&self) -> impl Iterator<Item = (&str, Option<Timestamp>)> {
        self.config.containers.iter().filter_map(|container| {
            let helms = self.owners(container).iter().filter(|owner| is_helm(&owner.manager));
            Some((self.live(container), helms.map(|owner| owner.time).max()?))
        })
    }

    /// Whether Helm has written such an image while the upgrade may still have been running.
    fn has_written_during(&self, mark: &UpgradeMark, is_wanted: impl Fn(&str) -> bool) -> bool {
        let is_in_time = |written: Timestamp| written <= mark.until;
        self.images_by_helm().any(|(image, time)| is_wanted(image) && time.is_some_and(is_in_time))
    }

    /// The Release that should run, if the live image came with the last upgrade or its rollback
    /// although nobody asked for it. `replaced` ran before that image.
    pub(crate) fn kept_by_upgrade(&self, replaced: &'a Release) -> Option<&'a Release> {
        let mark = self.upgrade_mark()?;
        let Some(start) = &mark.start else { return self.kept_by_old_mark(&mark, replaced) };

        let may_be_restored =
            start.unknown_revisions && !self.live_version().1.is_above(&self.rank(replaced));
        let is_unasked = |image: &str| mark.lists(image) || mark.keeps(image) || may_be_restored;
        if !self.images_by_helm().any(|(image, _)| is_unasked(image)) {
            return None;
        }
        if has_image(replaced, |image| mark.keeps(image)) {
            return Some(replaced);
        }

        let run = last_activation(replaced).filter(|run| run.start_time.0 >= start.time)?;
        let initiator = run.initiator.as_deref().unwrap_or_default();
        let came_with_upgrade = is_accepted(replaced, run)
            || (is_helm(initiator) && !has_image(replaced, |image| mark.lists(image)));
        if came_with_upgrade {
            // That version may need the settings which the rollback has removed.
            let ran_before = self.releases().filter(|release| {
                let is_later_update = last_activation(release)
                    .is_some_and(|run| is_applied(release, run) && run.start_time.0 >= start.time);
                let is_kept = has_image(release, |image| mark.keeps(image));
                self.has_run_here(release) && (is_kept || is_later_update)
            });
            return ran_before.max_by(|first, second| self.by_age(first, second));
        }

        // An update has landed since the upgrade began.
        self.has_written_during(&mark, is_unasked).then_some(replaced)
    }

    /// The post-renderer of version 0.1.1 does not say what ran, and marks only while Helm runs.
    fn kept_by_old_mark(&self, mark: &UpgradeMark, replaced: &'a Release) -> Option<&'a Release> {
        if !self.has_written_during(mark, |image| mark.lists(image)) {
            return None;
        }
        if !has_image(replaced, |image| mark.accepts(image)) {
            return Some(replaced);
        }
        self.line().into_iter().rfind(|release| !is_same(release, replaced)).or(Some(replaced))
    }

    /// Why Helm was right to write the live image, if it was: a person has accepted it, or
    /// undoing an upgrade has brought it back. The activation remembers that, because the next
    /// upgrade replaces the mark.
    pub(crate) fn acceptance(&self) -> Option<Began> {
        let recorded = self.active.and_then(|active| Some(began(active, open_activation(active)?)));
        if matches!(recorded, Some(Began::Accepted | Began::AcceptedRepository | Began::Undone)) {
            return recorded;
        }

        let mark = self.upgrade_mark()?;
        let replaced = self.last_active();
        // The image is accepted once. If it comes again, somebody has forgotten the post-renderer.
        let has_arrived = self.releases().any(|release| {
            activations(release).iter().any(|run| {
                run.start_time.0 >= mark.time()
                    && is_accepted(release, run)
                    && run.end_time.is_some()
            })
        });
        let is_again =
            has_arrived && replaced.is_some_and(|ran| !has_image(ran, |image| mark.keeps(image)));
        if is_again || !self.has_written_during(&mark, |image| mark.accepts(image)) {
            let kept = self.kept_by_upgrade(replaced?)?;
            return self.history.is_active(kept).then_some(Began::Undone);
        }

        let repository = |image: &str| Some(image.parse::<ImageRef>().ok()?.repository().clone());
        let live = repository(self.live_image());
        let mut before = replaced.into_iter().flat_map(images);
        let stays =
            before.any(|image| repository(image.stored.as_ref().unwrap_or(&image.asked)) == live);
        Some(if stays { Began::Accepted } else { Began::AcceptedRepository })
    }
}

fn is_accepted(release: &Release, run: &Activation) -> bool {
    matches!(began(release, run), Began::Accepted | Began::AcceptedRepository)
}

fn has_image(release: &Release, is_wanted: impl Fn(&str) -> bool) -> bool {
    images(release).iter().any(|image| is_wanted(&image.asked))
}
