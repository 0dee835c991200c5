//! Pausing a ScaledObject during a rollout: which rollouts are paused, how the pause is proven, how
//! long it is kept, and how autoscaling resumes.

mod freeze;
mod live;
mod orphans;
mod overdue;
mod proof;
mod resume;
mod unpaused;

use belay_api::{
    annotations::AnnotationKey::{self, OnFailure},
    rollback::InitiatorType,
};
use belay_engine::plan::Step;

use crate::case::{Case, Fate, name_of};

/// The reasons for which the operator applies an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Forward,
    /// Helm reverted the image, and the operator applies it again.
    Reassert,
    /// The workload was recreated with a lower version.
    Restore,
    /// A user's Rollback.
    Rollback,
    /// The automatic Rollback after a failure.
    SystemRollback,
}

impl Way {
    fn is_rollback(self) -> bool {
        matches!(self, Self::Rollback | Self::SystemRollback)
    }

    /// Builds a target that KEDA scales, just before this kind of apply.
    fn begin(self) -> Case {
        let mut case = match self {
            Self::Forward => Case::new(),
            Self::Reassert | Self::Restore | Self::Rollback => Case::moved(100_000, Some(90_000)),
            Self::SystemRollback => Case::moved(30, None),
        };
        case.scale();
        match self {
            Self::Forward => case.publish("v1.1.0"),
            Self::Reassert => case.write("helm", false, &crate::case::image("1.0.0")),
            Self::Restore => come_back_lower(&mut case),
            Self::Rollback => _ = case.request_rollback("by-hand", "", InitiatorType::User),
            Self::SystemRollback => {
                // The operator started the rollout without a pause.
                case.annotate(AnnotationKey::Pause, "none");
                case.annotate(OnFailure, "stop");
                case.work(700);
                case.strip(OnFailure);
                case.strip(AnnotationKey::Pause);
            }
        }
        case
    }
}

/// 1.1.0 was healthy on the previous workload, and the new workload starts with 1.0.0.
fn come_back_lower(case: &mut Case) {
    let now = case.now;
    let workload = case.workload();
    "uid-new".clone_into(&mut workload.uid);
    workload.created = crate::case::at(now);
    workload.annotations.remove("belay.dev/release");
    workload.annotation_owners.clear();
    workload.containers[0].live.image = crate::case::image("1.0.0");
    workload.containers[0].owners = vec![crate::case::held_by("helm", false, now)];
    case.observed.target = belay_engine::observed::Fact::known(None, crate::case::at(now));
    case.changed();
}

/// Two replicas of 1.0.0, and a paused rollout of 1.1.0 that hangs.
pub(crate) fn rolling() -> Case {
    let mut case = Case::scaled();
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.reconcile_until_idle();
    assert_eq!(case.live(), crate::case::image("1.1.0"));
    case
}

/// The mode, Release and start time of each claim in `steps`.
fn claims(steps: &[Step]) -> Vec<(String, String, i64)> {
    let brief = |step: &Step| match step {
        Step::ClaimPause(intent) => {
            let claim = &intent.claim;
            Some((intent.mode.to_string(), claim.release.clone(), claim.since.as_second()))
        }
        _ => None,
    };
    steps.iter().filter_map(brief).collect()
}

fn claimed_for(tag: &str, since: i64) -> Vec<(String, String, i64)> {
    vec![("scale-in".to_owned(), name_of(tag), since)]
}
