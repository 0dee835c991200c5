//! Reads from a workload's settings who runs its migrations.
//!
//! An update changes only the image, so it skips the hooks of a chart. `belay`, the operator and
//! the plugin must agree on which settings make that safe.

use belay_api::{
    NamedValue as _,
    annotations::{AnnotationKey, Approval, Hooks, Mode},
};

/// Who runs the migration of a new version. If the members of a group differ, the least one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Migrator {
    /// The operator runs the CronJob that `before` names.
    Operator,
    /// `hooks: skip` says that no update needs a hook.
    Nobody,
    /// Minor versions wait for a person or a CI job, who can deploy them with Helm.
    Helm,
}

impl Migrator {
    /// Returns `None` if no setting says who migrates.
    pub fn from_annotations<'a>(value: impl Fn(AnnotationKey) -> Option<&'a str>) -> Option<Self> {
        if value(AnnotationKey::Before).is_some() {
            return Some(Self::Operator);
        }
        if value(AnnotationKey::Hooks) == Some(Hooks::Skip.as_str()) {
            return Some(Self::Nobody);
        }
        Self::waits_for_person(value).then_some(Self::Helm)
    }

    /// Whether only a person or a CI job can start a minor version.
    pub fn waits_for_person<'a>(value: impl Fn(AnnotationKey) -> Option<&'a str>) -> bool {
        let approval = value(AnnotationKey::Approval).and_then(|text| text.parse().ok());
        matches!(approval, Some(Approval::Minor | Approval::All))
            || value(AnnotationKey::Mode) == Some(Mode::MANUAL)
    }
}
