//! What keeps a newer release from running, although the target's status does not look bad.

use belay_api::{
    NamedValue as _,
    annotations::TargetAnnotation,
    gates::Gate,
    reasons::{HealthyReason, ProgressingReason},
    target::TargetStatus,
};

use super::{
    explanation::Explanation,
    summary::{Cause, Summary},
};

/// A newer release that needs somebody's attention.
#[derive(Debug, Clone)]
pub struct Stuck {
    /// The release, its gate and the reason, in one line.
    pub line: String,
    /// The gate.
    pub gate: Gate,
    tag: String,
}

impl Stuck {
    /// The best candidate, if it is stuck. One that only waits for its turn or its age is not.
    pub fn of(status: &TargetStatus) -> Option<Self> {
        for candidate in &status.candidates {
            let (gate, message) = (
                candidate.gate.as_ref()?.known()?,
                candidate.message.as_deref().unwrap_or_default(),
            );
            match gate {
                // Another product's release hides this product's, unless a pattern is set.
                Gate::Pattern if message.contains(TargetAnnotation::TagPattern.as_str()) => {}
                Gate::Blocked
                | Gate::FailedElsewhere
                | Gate::WaitingForImage
                | Gate::RegistryDenied
                | Gate::RegistryUnavailable
                | Gate::PlatformMissing
                | Gate::TagMoved => {}
                Gate::Draft
                | Gate::Prerelease
                | Gate::Pattern
                | Gate::InvalidTag
                | Gate::Range
                | Gate::Age => continue,
                Gate::Hold
                | Gate::Lower
                | Gate::Outranked
                | Gate::InFlight
                | Gate::ConcurrencyLimit => return None,
            }
            let tag = candidate.tag.clone();
            return Some(Self { line: format!("{tag} {gate}: {message}"), gate, tag });
        }
        None
    }

    /// What to do about it.
    pub fn command(&self, name: &str, namespace: Option<&str>) -> Option<String> {
        let commands = Explanation::of(self.gate).commands(name, namespace);
        Some(commands.first()?.replace(" TAG", &format!(" {}", self.tag)))
    }
}

/// What hinders the move that is under way.
pub fn trouble(summary: &Summary) -> Option<(&Cause<ProgressingReason>, Explanation)> {
    let cause = summary.progressing.as_ref()?;
    let explanation = match cause.reason? {
        reason @ (ProgressingReason::CouldNotFreeze
        | ProgressingReason::TargetPaused
        | ProgressingReason::ImagePullFailed
        | ProgressingReason::Unschedulable
        | ProgressingReason::QuotaExceeded
        | ProgressingReason::AdmissionDenied
        | ProgressingReason::ImageReverted) => Explanation::of(reason),
        // These two have no reason of their own, but the message has the kubelet's word.
        ProgressingReason::Rolling => {
            let mut words =
                [HealthyReason::CrashLoopBackOff, HealthyReason::CreateContainerConfigError]
                    .into_iter();
            Explanation::of(words.find(|word| cause.message.contains(word.as_str()))?)
        }
        ProgressingReason::Idle
        | ProgressingReason::FirstSight
        | ProgressingReason::Pausing
        | ProgressingReason::Resuming
        | ProgressingReason::Baking
        | ProgressingReason::RollingBack
        | ProgressingReason::Restoring => return None,
    };
    Some((cause, explanation))
}
