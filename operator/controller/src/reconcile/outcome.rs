//! How a reconcile ends.

/// The result of a reconcile, or of its step, which is the one write that its plan asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReconcileOutcome {
    /// There was nothing to do.
    Nothing,
    /// There was nothing to do, and there is no workload.
    NotFollowed,
    /// Only the status was written.
    Reported,
    /// The step was carried out, now or earlier.
    Written,
    /// The step was refused, and the next plan learns why.
    Refused,
    /// The step was not carried out, or its result is unknown.
    Failed,
}

impl ReconcileOutcome {
    /// The label in metrics.
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::NotFollowed => "not-followed",
            Self::Reported => "reported",
            Self::Written => "written",
            Self::Refused => "refused",
            Self::Failed => "failed",
        }
    }
}
