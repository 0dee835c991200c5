//! A change of the workload's images.
//!
//! Belay writes an image for only a few reasons. Each has its own constructor, which takes the
//! value that justifies it.

use belay_api::{Release, target::EventReason};

use crate::{
    history::tag,
    plan::{
        ApplyReason, IntendedImage, PlannedEvent,
        decide::{Cleared, Reapply},
        rollback::attempt::{RollbackAttempt, RollbackWrite},
        target_view::Target,
    },
};

/// The images that Belay is about to write, and why.
pub(super) struct ImageChange<'a> {
    reason: ApplyReason,
    pub(super) release: &'a Release,
    pub(super) images: Vec<IntendedImage>,
    /// Set if this change carries out a Rollback.
    pub(super) rollback: Option<RollbackAttempt<'a>>,
    /// Field managers that this change may force against, besides deployment tools and those that
    /// the annotation `adopt` permits.
    pub(super) force_against: Vec<&'a str>,
}

impl<'a> ImageChange<'a> {
    /// An update to `release`, whose version the gates have cleared. `_proof` is not read: it keeps
    /// code that has not passed the gates from calling this.
    pub(super) fn update(target: &Target<'_>, _proof: &Cleared, release: &'a Release) -> Self {
        Self::new(target, ApplyReason::Update, release)
    }

    pub(super) fn rollback(write: RollbackWrite<'a>) -> Self {
        let RollbackWrite { attempt, to, images, force_against } = write;
        let reason = ApplyReason::Rollback;
        Self { reason, release: to, images, rollback: Some(attempt), force_against }
    }

    pub(super) fn reapply(target: &Target<'_>, why: Reapply, release: &'a Release) -> Self {
        let reason = match why {
            Reapply::Restore => ApplyReason::Restore,
            Reapply::Repair => ApplyReason::Repair,
            Reapply::FirstPin => ApplyReason::FirstPin,
        };
        Self::new(target, reason, release)
    }

    pub(super) fn reason(&self) -> ApplyReason {
        self.reason
    }

    fn new(target: &Target<'_>, reason: ApplyReason, release: &'a Release) -> Self {
        let images = target.images_to_apply(release);
        Self { reason, release, images, rollback: None, force_against: Vec::new() }
    }

    /// The event that announces this change. `None` for a Rollback and a repair, whose events were
    /// sent earlier.
    pub(super) fn event(&self) -> Option<PlannedEvent> {
        let (reason, verb) = match self.reason {
            ApplyReason::Update => (EventReason::Applying, "moving to"),
            ApplyReason::Restore => (EventReason::Restored, "restoring"),
            ApplyReason::FirstPin => (EventReason::Applying, "pinning"),
            ApplyReason::Rollback | ApplyReason::Repair => return None,
        };
        Some(PlannedEvent::new(reason, format!("{verb} {}", tag(self.release))))
    }
}
