//! Recognises the events that a CI job causes when it lets Helm deploy each commit.
//!
//! Belay does not roll such a commit back, so the target stalls until the job has undone its
//! upgrade. That is the usual course of a failure here, and a chat should not read of a stall.

use belay_api::{
    Release,
    annotations::{AnnotationKey, Mode},
    reasons::BlockedReason,
    target::StalledReason,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{NotifiedTarget, has_reason};
use crate::{
    history::{is_begun_by_helm, is_proven, last_activation, tag, true_condition},
    notification::{Event, EventKind},
};

impl NotifiedTarget<'_> {
    /// Adds to the event's situation whether it is left to a job. `changed` is the condition that
    /// the event is about.
    pub(super) fn note_helm_job(&self, event: &mut Event, changed: &Condition) {
        if self.setting(AnnotationKey::Mode) != Some(Mode::MANUAL) {
            return;
        }

        let is_broken = has_reason(changed, StalledReason::Broken);
        let release = self.release_of(event.to.as_deref());
        event.situation.is_left_to_job = match event.kind {
            EventKind::Crashing | EventKind::Failed => release.is_some_and(is_run_by_helm),
            EventKind::Blocked => {
                let is_from_failure = has_reason(changed, BlockedReason::RolloutFailed)
                    || has_reason(changed, BlockedReason::BlockedTemporarily);
                is_from_failure && release.is_some_and(is_run_by_helm)
            }
            EventKind::Stalled => is_broken && self.runs_image_of_helm(),
            EventKind::Resumed => is_broken && self.is_from_helm,
            _ => false,
        };
        if event.kind == EventKind::Resumed && event.situation.is_left_to_job {
            event.situation.returned_to = self.version_returned_to(event.from.as_deref());
        }
    }

    /// A workload whose first rollout has failed has no Release yet.
    fn runs_image_of_helm(&self) -> bool {
        self.active_release().map_or(self.is_from_helm, is_run_by_helm)
    }

    /// The version that stays, if the `running` one has been healthy before. Helm's revision may
    /// have one that a person has rolled back since, which the operator is about to replace.
    fn version_returned_to(&self, running: Option<&str>) -> Option<String> {
        let is_good =
            |release: &&Release| is_proven(release) && true_condition(release, "Blocked").is_none();
        let running = self.release_of(running).filter(|running| is_proven(running))?;
        if is_good(&running) {
            return Some(tag(running).to_owned());
        }

        let good = self.releases.iter().copied().filter(is_good);
        let last =
            good.max_by_key(|release| last_activation(release).map(|run| run.start_time.0))?;
        Some(tag(last).to_owned())
    }
}

fn is_run_by_helm(release: &Release) -> bool {
    last_activation(release).is_some_and(|run| is_begun_by_helm(release, run))
}
