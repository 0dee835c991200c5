//! The next steps that reasons and gates suggest.

/// Stands for the target's name in a next step.
pub(crate) const TARGET_PLACEHOLDER: &str = "{t}";

/// Something that a person can do next: a command, or a sentence that says what to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextStep {
    /// Shows why the target does not move.
    Why,
    /// Shows the target's state.
    Status,
    /// Watches a rollout.
    Watch,
    /// Shows which versions have run.
    History,
    /// Shows who owns the image.
    Owners,
    /// Checks the target's setup.
    Doctor,
    /// Stops updates.
    Hold,
    /// Ends a hold, or takes the image back from a person.
    Resume,
    /// Ends the namespace's freeze.
    EndFreeze,
    /// Deploys a version once, although it is blocked.
    Allow,
    /// Approves a version.
    Approve,
    /// Approves a version, and does not wait for its window.
    ApproveNow,
    /// Deploys a version that a person names.
    Deploy,
    /// Rejects a version.
    Reject,
    /// Goes back to the last healthy version.
    RollBack,
    /// Goes back to the version that a hold names.
    RollBackToHeld,
    /// Takes the image over from another field manager.
    Adopt,
    /// Takes the workload out of Belay.
    Leave,
    /// Continues a paused Deployment.
    ResumeRollout,
    /// Shows the log of a container that has crashed.
    PodLogs,
    /// Describes the migration's Job.
    DescribeJob,
    /// Shows the log of the migration's Job.
    JobLogs,
    /// Lists the AnalysisRuns.
    ListAnalyses,
    /// A sentence that asks for a new release.
    Publish(&'static str),
    /// Any other sentence.
    Advice(&'static str),
}

impl NextStep {
    /// The step as text. In a command, `{t}` stands for the target, and a word in capitals, such as
    /// `TAG`, for another name. A program that cannot fill in a name does not show that command.
    pub const fn template(self) -> &'static str {
        match self {
            Self::Why => "kubectl release why {t}",
            Self::Status => "kubectl release status {t}",
            Self::Watch => "kubectl release status {t} -w",
            Self::History => "kubectl release history {t}",
            Self::Owners => "kubectl release owners {t} --path image",
            Self::Doctor => "kubectl release doctor {t}",
            Self::Hold => "kubectl release hold {t}",
            Self::Resume => "kubectl release resume {t}",
            Self::EndFreeze => "kubectl release resume --all",
            Self::Allow => "kubectl release resume {t} --allow TAG",
            Self::Approve => "kubectl release approve {t} TAG",
            Self::ApproveNow => "kubectl release approve {t} TAG --now",
            Self::Deploy => "kubectl release deploy {t} TAG",
            Self::Reject => "kubectl release reject {t} TAG",
            Self::RollBack => "kubectl release rollback {t}",
            Self::RollBackToHeld => "kubectl release rollback {t} --to TAG",
            Self::Adopt => "kubectl release adopt {t}",
            Self::Leave => "kubectl release leave {t}",
            Self::ResumeRollout => "kubectl rollout resume deployment WORKLOAD",
            Self::PodLogs => "kubectl logs POD --previous",
            Self::DescribeJob => "kubectl describe job JOB",
            Self::JobLogs => "kubectl logs job/JOB --all-containers",
            Self::ListAnalyses => "kubectl get analysisruns",
            Self::Publish(sentence) | Self::Advice(sentence) => sentence,
        }
    }

    /// Whether it is a command that can be pasted once its names are filled in.
    pub const fn is_command(self) -> bool {
        !matches!(self, Self::Publish(_) | Self::Advice(_))
    }
}

// The sentences that several reasons share.
pub(crate) const NEWER_OR_ALLOW: NextStep =
    NextStep::Publish("publish a newer release, or allow this one if it was not at fault");
pub(crate) const OTHER_RELEASE: NextStep =
    NextStep::Advice("roll back to another Release of the history, with `--to`");
pub(crate) const FORCE: NextStep =
    NextStep::Advice("to go there anyway, roll back again with `--force`");
pub(crate) const ADD_CAPACITY: NextStep = NextStep::Advice("add capacity, or lower the requests");
