//! Sums up all runs of a Release.
//!
//! The last run alone can mislead. For example, a version that was healthy for weeks may fail
//! during an outage when Belay rolls back to it, and it is still a good version. Blocks, rollback
//! destinations and stalls therefore follow from [`Evidence`].

use belay_api::{
    NamedValue as _, Release,
    conditions::{AT_FAULT, CONTAINERS_STARTED, is_false},
    reasons::AtFaultReason,
    release::{Activation, Verdict},
    target::Note,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{activations, analysis_failure, condition, is_update, must_roll_back, reason, verdict};
use crate::judge::is_environmental;

/// What the runs of a Release have shown about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// No run has got a verdict.
    Unjudged,
    /// The Release is known to work, so a rollback may go to it.
    Proven,
    /// It has failed, and its surroundings explain that.
    Excused,
    /// It has failed, and nothing else explains that.
    Faulty,
}

impl Evidence {
    /// Sums up a Release's runs. With `fail_fast`, a missing image or Secret is the release's
    /// fault.
    pub fn from_release(release: &Release, fail_fast: bool) -> Self {
        let mut evidence = Self::Unjudged;
        for run in activations(release) {
            evidence = match verdict(run) {
                Some(Verdict::Healthy) => Self::Proven,
                Some(Verdict::Failed) if evidence == Self::Proven && is_return(release, run) => {
                    Self::Proven
                }
                Some(Verdict::Failed) => Self::Faulty,
                // The version was running before Belay followed the workload, so its owner trusted
                // it. It gets no verdict if the workload has no replicas until the next update.
                Some(Verdict::Superseded) if is_baseline(release, run) => Self::Proven,
                _ => evidence,
            };
        }
        // A failed analysis counts against the Release even if its runs were healthy.
        if evidence != Self::Faulty && analysis_failure(release).is_none() {
            return evidence;
        }

        let not_started = reason(release, CONTAINERS_STARTED);
        let is_the_clusters_fault = reason(release, "Healthy")
            .is_some_and(|cause| is_environmental(cause, not_started, fail_fast));
        // If the previous version's pods did better under the same conditions, the cluster is no
        // excuse.
        let did_worse = reason(release, AT_FAULT) == Some(AtFaultReason::DidWorse);
        if (is_the_clusters_fault && !did_worse) || excuse(release).is_some() {
            Self::Excused
        } else {
            Self::Faulty
        }
    }
}

/// Whether the last run has failed for something that kept its containers from starting, such as a
/// missing Secret, whoever is blamed for that.
pub(crate) fn was_kept_from_starting(release: &Release) -> bool {
    let not_started = reason(release, CONTAINERS_STARTED);
    let fail_fast = false;
    reason(release, "Healthy").is_some_and(|cause| is_environmental(cause, not_started, fail_fast))
}

/// Whether the Release is known to work.
pub fn is_proven(release: &Release) -> bool {
    // `fail_fast` only decides who is to blame for a failure, so either value would do.
    let fail_fast = false;
    Evidence::from_release(release, fail_fast) == Evidence::Proven
}

/// Whether the last run has failed and no earlier run proves that the Release works. Only an update
/// may try such a Release again.
pub fn is_known_to_fail(release: &Release) -> bool {
    must_roll_back(release) && !is_proven(release)
}

/// Whether a proven Release was crashing when its last run ended.
pub fn was_crashing(release: &Release) -> bool {
    condition(release, Note::CrashLoop.as_str()).is_some()
}

/// The condition `AtFault`, if a comparison has shown that something other than the release caused
/// the last run's failure.
pub fn excuse(release: &Release) -> Option<&Condition> {
    condition(release, AT_FAULT).filter(|at_fault| is_false(at_fault))
}

/// Whether a followed workload got the Release back by a rollback, a restore or a repair. The image
/// is the one that worked, so if it fails now, something else has changed.
fn is_return(release: &Release, run: &Activation) -> bool {
    // A run that a pipeline has deployed has no workload, so it never counts as a return.
    run.workload.is_some() && !is_update(release, run)
}

/// Whether the Release was running when Belay first saw the target.
fn is_baseline(release: &Release, run: &Activation) -> bool {
    let is_first = release.status.as_ref().is_some_and(|status| status.previous_release.is_none());
    is_first && run.ordinal == 1 && !is_update(release, run)
}

/// Drops the oldest runs above `limit`. The last healthy and the last failed one stay, because
/// [`Evidence`] follows from them.
pub(crate) fn forget_runs(runs: &mut Vec<Activation>, limit: usize) {
    let last_with = |wanted| Some(runs.iter().rfind(|run| verdict(run) == Some(wanted))?.ordinal);
    let needed = [Verdict::Healthy, Verdict::Failed].map(last_with);

    while runs.len() > limit
        && let Some(oldest) = runs.iter().position(|run| !needed.contains(&Some(run.ordinal)))
    {
        runs.remove(oldest);
    }
}
