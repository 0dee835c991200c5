//! Finds the post-renderer's marks of the last Helm upgrade. `helm_upgrade` says what they mean.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use belay_workload::stored::helm_upgrade::UpgradeMark;

use crate::observed::WorkloadFacts;

/// The marks of a workload, parsed once for each plan.
pub(super) struct UpgradeMarks<'a> {
    pub(super) on_workload: Option<UpgradeMark>,
    /// The Release on which Belay has saved a mark.
    pub(super) saved_on: Option<&'a Release>,
    /// The mark on that Release, unless it is from a deleted workload.
    pub(super) saved: Option<UpgradeMark>,
}

impl<'a> UpgradeMarks<'a> {
    pub(super) fn parse(
        workload: &WorkloadFacts,
        releases: &[&'a Release],
        prefix: &AnnotationPrefix,
    ) -> Self {
        let key = prefix.key(AnnotationKey::HelmUpgrade);
        let on_workload = workload.annotations.get(&key).and_then(|text| UpgradeMark::parse(text));

        let stored = releases.iter().find_map(|release| {
            let text = release.metadata.annotations.as_ref()?.get(&key)?;
            Some((*release, text))
        });
        let Some((release, text)) = stored else {
            return Self { on_workload, saved_on: None, saved: None };
        };

        let saved = UpgradeMark::parse(text).filter(|mark| mark.start.time >= workload.created);
        Self { on_workload, saved_on: Some(release), saved }
    }
}
