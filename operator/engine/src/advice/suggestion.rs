//! A next step for one target, before and after it becomes text.

use belay_api::NextStep;

/// What Belay suggests to a person. [`Placeholders::show`](super::Placeholders::show) turns it into
/// text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Suggestion {
    /// A step from the tables of reasons, with the version that it names, if it names one.
    Listed { step: NextStep, tag: Option<String> },
    /// Any other command of kubectl, without the options that choose the cluster.
    Kubectl(String),
    /// The same for Helm.
    Helm(String),
    /// A sentence that a person must read before the step that follows it.
    Warning(String),
}

impl Suggestion {
    pub fn for_version(step: NextStep, tag: &str) -> Self {
        Self::Listed { step, tag: Some(tag.to_owned()) }
    }

    pub fn is(&self, wanted: NextStep) -> bool {
        matches!(self, Self::Listed { step, .. } if *step == wanted)
    }

    /// Whether it is a command that can be pasted, and not a sentence.
    pub fn is_command(&self) -> bool {
        match self {
            Self::Listed { step, .. } => step.is_command(),
            Self::Kubectl(_) | Self::Helm(_) => true,
            Self::Warning(_) => false,
        }
    }

    /// Whether it runs `status`, which does not help somebody who is looking at the status.
    pub fn shows_status(&self) -> bool {
        self.is(NextStep::Status) || self.is(NextStep::Watch)
    }

    /// Whether it approves a version. An approval starts the version without the hooks of its Helm
    /// chart, one of which may migrate data, so a safer step may have to precede it.
    pub fn approves(&self) -> bool {
        self.is(NextStep::Approve) || self.is(NextStep::ApproveNow)
    }

    pub(super) fn asks_to_publish(&self) -> bool {
        matches!(self, Self::Listed { step: NextStep::Publish(_), .. })
    }
}

impl From<NextStep> for Suggestion {
    fn from(step: NextStep) -> Self {
        Self::Listed { step, tag: None }
    }
}

/// A suggestion with its text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShownStep {
    pub suggestion: Suggestion,
    pub text: String,
}
