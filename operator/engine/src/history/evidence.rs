//! What all runs of a Release say about it. Blocks, ways back and stalls follow from this.

use belay_api::{
    NamedValue as _, Release,
    conditions::{AT_FAULT, CONTAINERS_STARTED},
    gates::Verdict,
    reasons::AtFaultReason,
    release::Activation,
    target::Note,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{activations, analysis_failure, condition, is_update, must_roll_back, reason, verdict};
use crate::judge::is_environmental;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// No run has got a verdict.
    Unjudged,
    /// It is known to work, so it is a way back.
    Proven,
    /// It has failed, and its surroundings explain that.
    Excused,
    /// It has failed, and nothing else explains that.
    Faulty,
}

impl Evidence {
    /// With `fail_fast`, a missing image or Secret is the release's fault.
    pub fn of(release: &Release, fail_fast: bool) -> Self {
        let mut evidence = Self::Unjudged;
        for run in activations(release) {
            evidence = match verdict(run) {
                Some(Verdict::Healthy) => Self::Proven,
                Some(Verdict::Failed) if evidence == Self::Proven && is_return(release, run) => {
                    Self::Proven
                }
                Some(Verdict::Failed) => Self::Faulty,
                // Its owner deployed it. Without replicas it is replaced before any verdict.
                Some(Verdict::Superseded) if is_baseline(release, run) => Self::Proven,
                _ => evidence,
            };
        }
        if evidence != Self::Faulty && analysis_failure(release).is_none() {
            return evidence;
        }
        let not_started = reason(release, CONTAINERS_STARTED);
        let is_the_clusters_fault = reason(release, "Healthy")
            .is_some_and(|cause| is_environmental(cause, not_started, fail_fast));
        let did_worse = reason(release, AT_FAULT) == Some(AtFaultReason::DidWorse);
        if (is_the_clusters_fault && !did_worse) || excuse(release).is_some() {
            Self::Excused
        } else {
            Self::Faulty
        }
    }
}

pub fn is_proven(release: &Release) -> bool {
    Evidence::of(release, false) == Evidence::Proven
}

/// Whether its last run has failed, and no earlier one speaks for it. Only an update tries it
/// again.
pub fn is_known_to_fail(release: &Release) -> bool {
    must_roll_back(release) && !is_proven(release)
}

/// Whether a proven Release was crashing when its last run ended.
pub fn was_crashing(release: &Release) -> bool {
    condition(release, Note::CrashLoop.as_str()).is_some()
}

/// What a comparison has shown to be the cause of the last run's failure, in place of the release.
pub fn excuse(release: &Release) -> Option<&Condition> {
    condition(release, AT_FAULT).filter(|at_fault| at_fault.status == "False")
}

/// Whether a followed workload got the Release back by a rollback, a restore or a repair. The image
/// is the one that worked, so if it fails now, something else has changed.
fn is_return(release: &Release, run: &Activation) -> bool {
    run.workload.is_some() && !is_update(release, run)
}

/// Whether the Release was running when Belay first saw the target.
fn is_baseline(release: &Release, run: &Activation) -> bool {
    let is_first = release.status.as_ref().is_some_and(|status| status.previous_release.is_none());
    is_first && run.ordinal == 1 && !is_update(release, run)
}

/// Drops the oldest runs above `limit`, but not the last healthy or the last failed one.
pub(crate) fn forget_runs(runs: &mut Vec<Activation>, limit: usize) {
    let last = |wanted| Some(runs.iter().rfind(|run| verdict(run) == Some(wanted))?.ordinal);
    let needed = [Verdict::Healthy, Verdict::Failed].map(last);
    while runs.len() > limit
        && let Some(oldest) = runs.iter().position(|run| !needed.contains(&Some(run.ordinal)))
    {
        runs.remove(oldest);
    }
}
