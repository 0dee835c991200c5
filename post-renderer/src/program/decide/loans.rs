//! Decides which images Helm borrows from the operator, so that it can undo this upgrade.

use belay_api::annotations::AnnotationKey;
use belay_render_rules::{
    ApplyMode, history::PreviousObject, kept::Following, loan::LentImage, record::Record,
    rollback::stripped_fields,
};

use super::PodVerdicts;
use crate::{
    cluster::LiveWorkload,
    helm::{Command, ServerSide},
    program::read::Run,
    scan::Container,
};

impl<'a> PodVerdicts<'a> {
    /// The containers whose image is kept, and on which a rollback to `revision` would conflict.
    pub(crate) fn rollback_conflicts(
        &self,
        run: &Run<'_>,
        revision: PreviousObject<'_>,
    ) -> Vec<&'a Container> {
        if !rolls_back_server_side(run, revision.record()) {
            return Vec::new();
        }

        let workload = self.workload;
        let conflicts = self.containers().filter(|(container, verdict)| {
            let path = workload.scanned.kind.image_path(&container.full_name());
            let Some(stored) = revision.stored(&path).as_str() else { return false };
            verdict.decision.image().is_some_and(|kept| kept != stored)
                && !workload.is_owned_only_by_helm(container)
        });
        conflicts.map(|(container, _)| container).collect()
    }

    /// The containers for which `--accept-image` lets Helm write another version, and whose image
    /// a rollback to `revision` would then try to remove.
    pub(crate) fn accepted_but_stripped(
        &self,
        run: &Run<'_>,
        revision: PreviousObject<'_>,
    ) -> Vec<&'a Container> {
        if run.settings.apply != ApplyMode::ServerSide || run.settings.accept_repository {
            return Vec::new();
        }

        let kind = self.workload.scanned.kind;
        let accepted = self.containers().filter(|(container, verdict)| {
            verdict.is_accepted
                && stripped_fields(revision).contains(&kind.image_path(&container.full_name()))
        });
        accepted.map(|(container, _)| container).collect()
    }
}

/// Whether Helm 4 uses server-side apply for a rollback to this revision. It applies in the same
/// way as it did then, except that an automatic rollback inherits the upgrade's flag.
pub(crate) fn rolls_back_server_side(run: &Run<'_>, record: &Record) -> bool {
    let helm = run.context.parent.helm();
    let is_inherited = helm
        .is_some_and(|helm| helm.rollback_on_failure && helm.server_side == Some(ServerSide::True));
    run.is_helm_4 && (is_inherited || record.next_apply == ApplyMode::ServerSide)
}

/// Returns the images on which a rollback of this upgrade would fail, if all of them may be lent.
pub(super) fn images_to_lend(
    run: &Run<'_>,
    pod: &PodVerdicts<'_>,
    live: &LiveWorkload,
) -> Vec<LentImage> {
    let workload = pod.workload;
    let mut images = Vec::new();
    for revision in workload.revisions.iter().chain(&workload.restored_on_failure) {
        let conflicts = pod.rollback_conflicts(run, *revision);
        for container in conflicts.into_iter().chain(pod.accepted_but_stripped(run, *revision)) {
            let name = container.full_name();
            if workload.following(container) == Following::No || !live.is_operators_image(&name) {
                return Vec::new();
            }

            let image = workload.live_image(container).unwrap_or_default().to_owned();
            let lent = LentImage { container: name, image };
            if !images.contains(&lent) {
                images.push(lent);
            }
        }
    }

    if images.is_empty() || !may_lend(run, pod, live) { Vec::new() } else { images }
}

fn may_lend(run: &Run<'_>, pod: &PodVerdicts<'_>, live: &LiveWorkload) -> bool {
    let is_upgrade = run.context.parent.helm().is_some_and(|helm| helm.command == Command::Upgrade);
    // An install, and the upgrade that switches to server-side apply, take a lent image over just
    // as a rollback does. The loan would then end before it is needed.
    let is_taken_over_early = run.observed.deployed_record().is_none_or(|record| {
        let switches = record.next_apply != ApplyMode::ServerSide
            && run.settings.apply != ApplyMode::ClientSide;
        record.is_uninstalled() || switches
    });
    // Only an operator that follows the workload puts the running version back after a rollback.
    let is_repaired = live.annotation(AnnotationKey::Repo).is_some()
        && !live.is_only_observed()
        && !pod.workload.is_only_observed();

    is_upgrade && !is_taken_over_early && !run.settings.force_replace && is_repaired
}
