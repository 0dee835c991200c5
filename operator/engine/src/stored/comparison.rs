//! The annotation `comparison` of a Release that has failed.
//!
//! The pods that show who is to blame are soon gone, so Belay stores what it has seen of them.

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix, Release, annotations::AnnotationKey, reasons::AtFaultReason, release::Verdict,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    annotations::annotation,
    history::{activations, next_ordinal, verdict},
};

/// How the pods of one run did, compared with those of the previous version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Comparison {
    /// The ordinal of the run.
    pub ordinal: i64,
    /// The pods of the run that failed.
    pub release: PodSample,
    /// The pods of the previous version. The sample is empty until Belay has seen such a pod.
    pub previous: PodSample,
    /// Who is to blame. It is absent until the rollback's pods have shown that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finding: Option<AtFaultReason>,
    /// Set if the previous version's pods have only failed while the release's pods were running
    /// too. The release may then have caused their failure.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,
    /// When the release's pods were gone, if the old pods were still failing then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release_gone: Option<Timestamp>,
    /// When the previous version's pods first lost their readiness after the rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_unready: Option<Timestamp>,
    /// Whether the release's containers had run and failed in an earlier try too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failed_before: bool,
    /// The kubelet's errors about Secrets and ConfigMaps that the release's pods lacked. Versions
    /// up to 0.10.0 stored those only in the failure's message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_errors: Option<BTreeSet<String>>,
}

/// How the pods of one version did at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PodSample {
    pub pods: usize,
    pub failed: usize,
    /// The containers in which they failed, as `NAME` or `init:NAME`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub containers: BTreeSet<String>,
    /// Whether one of those containers had crashed repeatedly.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub crashed: bool,
}

impl Comparison {
    /// Reads a Release's comparison. Returns `None` if the annotation is missing or damaged. The
    /// Release's conditions and its block keep what was concluded from it.
    pub fn from_release(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        let text = annotation(&release.metadata, prefix, AnnotationKey::Comparison)?;
        serde_json::from_str(text).ok()
    }

    /// An empty comparison for a run. It takes the place of the Release's stored one, so it
    /// remembers whether that was about an earlier failure. A run whose containers the cluster kept
    /// from starting gets no comparison, and so does not count.
    pub(crate) fn for_run(release: &Release, ordinal: i64, prefix: &AnnotationPrefix) -> Self {
        let failed_before = Self::from_release(release, prefix).is_some_and(|stored| {
            if stored.ordinal == ordinal {
                stored.failed_before
            } else {
                stored.still_holds_at(release, ordinal)
            }
        });
        Self { ordinal, failed_before, ..Self::default() }
    }

    /// Whether the Release's containers have run and failed in two tries, and it has not been
    /// healthy since.
    pub(crate) fn has_failed_twice(release: &Release, prefix: &AnnotationPrefix) -> bool {
        let next_run = next_ordinal(activations(release));
        Self::from_release(release, prefix)
            .is_some_and(|stored| stored.failed_before && stored.still_holds_at(release, next_run))
    }

    /// Whether no healthy run before the one with this ordinal has disproved the compared failure.
    fn still_holds_at(&self, release: &Release, ordinal: i64) -> bool {
        // A crash loop is found to be worse before the verdict, so its own run may still become
        // healthy. Any other finding about a healthy run is about a failure after the bake.
        let first = if self.did_worse() { self.ordinal } else { self.ordinal.saturating_add(1) };
        let mut runs =
            activations(release).iter().filter(|run| (first..ordinal).contains(&run.ordinal));
        runs.all(|run| verdict(run) != Some(Verdict::Healthy))
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Whether the release's pods had this error about a Secret or ConfigMap. `failure` is the
    /// Release's stored message, which only an older comparison needs.
    pub(crate) fn had_config_error(&self, error: &str, failure: Option<&str>) -> bool {
        match &self.config_errors {
            Some(errors) => errors.contains(error),
            None => failure.is_some_and(|failure| failure.contains(error)),
        }
    }

    pub(crate) fn did_worse(&self) -> bool {
        self.finding == Some(AtFaultReason::DidWorse)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const FAILURE: &str = "pod web-1 app CreateContainerConfigError: secret db not found";

    #[rstest]
    #[case::stored(r#"{"configErrors":["secret db not found"]}"#, "crashed", true)]
    #[case::another(r#"{"configErrors":["secret mail not found"]}"#, FAILURE, false)]
    #[case::none(r#"{"configErrors":[]}"#, FAILURE, false)]
    #[case::older("{}", FAILURE, true)]
    #[case::older_with_another_failure("{}", "crashed", false)]
    fn only_an_older_comparison_takes_its_errors_from_the_message(
        #[case] stored: &str,
        #[case] failure: &str,
        #[case] expected: bool,
    ) {
        let comparison: Comparison = serde_json::from_str(stored).unwrap();
        assert_eq!(comparison.had_config_error("secret db not found", Some(failure)), expected);
    }
}
