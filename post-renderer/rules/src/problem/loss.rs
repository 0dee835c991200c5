//! What an upgrade takes away that a later rollback needs.

/// How an upgrade makes a rollback lose a stripped field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossCause {
    Deleted,
    Replaced,
    ClientSide,
    /// The upgrade writes the field, so that only Helm owns it.
    GivenBack,
    /// The rollback would lose the field without this upgrade too, so a refusal saves nothing.
    GivenBackEarlier,
    /// A hook may delete the object, or somebody is deleting it.
    MayBeDeleted,
    Unreadable,
}

impl LossCause {
    pub(crate) fn is_certain(self) -> bool {
        !matches!(self, Self::MayBeDeleted | Self::Unreadable)
    }

    /// Whether this upgrade certainly causes the loss.
    pub fn is_this_upgrade(self) -> bool {
        self.is_certain() && self != Self::GivenBackEarlier
    }
}

/// A workload that the chart has dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemovedWorkload {
    /// As kubectl names it, such as `deployment/web`.
    pub(crate) resource: String,
    pub(crate) namespace: String,
}
