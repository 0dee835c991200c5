//! What a target learns from other Releases: which rollouts are in progress, and which releases
//! failed elsewhere.

use belay_api::{
    AnnotationPrefix, Release,
    annotations::AnnotationKey,
    reasons::{BlockedReason, ReleaseReadyReason},
    release::Verdict,
};

pub use crate::history::is_healthy;
use crate::{
    Timestamp,
    annotations::{Source, annotation},
    history::{
        Evidence, activations, end_time, has_failed, last_activation, open_activation, reason,
        verdict,
    },
    stored::blocked::Block,
};

/// A stored block with this count may be permanent, whoever was at fault.
const LAST_TRY: i32 = 3;

/// Whether a Release is being rolled out: it is active, has no verdict and is not complete. A
/// baking Release does not count against the limit on concurrent rollouts.
pub fn is_rolling(release: &Release) -> bool {
    let is_unjudged = open_activation(release).is_some_and(|open| open.verdict.is_none());
    is_unjudged
        && matches!(
            reason(release, "Ready"),
            Some(ReleaseReadyReason::Rolling | ReleaseReadyReason::Pausing)
        )
}

/// What one target has found out about a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trial {
    /// The release failed through its own fault. Holds the end of that activation.
    Failed(Option<Timestamp>),
    /// The release was healthy. Holds the start of its last healthy activation.
    Healthy(Timestamp),
}

impl Trial {
    /// Returns `None` if the Release has neither failed by its own fault nor been healthy.
    pub fn from_release(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        if failed_by_itself(release, prefix) {
            return Some(Self::Failed(end_time(last_activation(release)?)));
        }

        let healthy =
            activations(release).iter().filter(|run| verdict(run) == Some(Verdict::Healthy));
        Some(Self::Healthy(healthy.map(|run| run.start_time.0).max()?))
    }
}

/// Names a version in the same way for all targets that follow its repository.
pub struct SourceVersion<'r> {
    pub repo: Source,
    pub tag: &'r str,
}

impl<'r> SourceVersion<'r> {
    pub fn from_release(release: &'r Release) -> Option<Self> {
        // The operator gives its Releases exactly one revision.
        let revision = release.config().revisions.first()?;
        Some(Self { repo: revision.source.as_deref()?.parse().ok()?, tag: &revision.id })
    }
}

/// Whether a release failed in one of these trials and has not succeeded in any since.
pub fn still_fails(trials: impl IntoIterator<Item = Trial>) -> bool {
    // If a success began in the second in which a failure ended, the success counts as later.
    let latest = trials.into_iter().max_by_key(|trial| {
        let time = match *trial {
            Trial::Failed(end) => end,
            Trial::Healthy(start) => Some(start),
        };
        let is_success = matches!(trial, Trial::Healthy(_));
        (time, is_success)
    });
    matches!(latest, Some(Trial::Failed(_)))
}

/// The version of a Release that its target was rolled back from and has not run since.
pub fn rolled_back_version<'r>(
    release: &'r Release,
    prefix: &AnnotationPrefix,
) -> Option<SourceVersion<'r>> {
    let block = parse_block(release, prefix)?;
    let last = last_activation(release)?;
    // A block without `to` was not followed by a rollback. The other two tests show that the
    // blocked run is the last one, and that it has ended.
    if block.to.is_none() || block.ordinal != last.ordinal || last.end_time.is_none() {
        return None;
    }

    SourceVersion::from_release(release)
}

fn parse_block(release: &Release, prefix: &AnnotationPrefix) -> Option<Block> {
    Block::parse(annotation(&release.metadata, prefix, AnnotationKey::Blocked)?).ok()
}

/// Whether a Release has failed through its own fault. A temporary block means that the cluster was
/// at fault instead.
fn failed_by_itself(release: &Release, prefix: &AnnotationPrefix) -> bool {
    if !has_failed(release) {
        return false;
    }
    let Some(block) = parse_block(release, prefix) else { return false };

    // The Release alone does not say whether its target has `fail-fast`, so the default applies.
    let fail_fast = false;
    // A block at this count may be permanent only because its tries were used up. Its reason then
    // does not show who was at fault, so the Release's runs must.
    let ran_out_of_tries =
        block.count >= LAST_TRY && Evidence::from_release(release, fail_fast) != Evidence::Faulty;
    block.reason == BlockedReason::RolloutFailed && !ran_out_of_tries
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn release(target: &str, tag: &str, status: &Value, reason: Option<&str>) -> Release {
        let mut annotations = json!({});
        if let Some(reason) = reason {
            let block = json!({
                "from": {"tag": tag}, "reason": reason, "count": 1, "ordinal": 1,
            });
            annotations = json!({"belay.dev/blocked": block.to_string()});
        }
        serde_json::from_value(json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
            "metadata": {"name": format!("{target}-{tag}"), "annotations": annotations},
            "config": {
                "targetName": target,
                "revisions": [{"name": "application", "id": tag, "source": "acme/web"}],
            },
            "status": status,
        }))
        .unwrap()
    }

    fn activation(verdict: Option<&str>, start: u32, end: Option<u32>) -> Value {
        let time = |minute: u32| format!("2026-01-01T00:{minute:02}:00Z");
        let mut activation = json!({"ordinal": 1, "startTime": time(start)});
        if let Some(verdict) = verdict {
            activation["verdict"] = json!(verdict);
        }
        if let Some(end) = end {
            activation["endTime"] = json!(time(end));
        }
        json!({"activations": [activation]})
    }

    #[rstest]
    #[case::rolling("Rolling", None, None, true)]
    #[case::pausing("Pausing", None, None, true)]
    #[case::baking("Baking", None, None, false)]
    #[case::ended("Rolling", None, Some(5), false)]
    #[case::judged("Rolling", Some("Failed"), None, false)]
    fn a_release_is_rolling_until_it_bakes_ends_or_is_judged(
        #[case] reason: &str,
        #[case] verdict: Option<&str>,
        #[case] end: Option<u32>,
        #[case] expected: bool,
    ) {
        let mut status = activation(verdict, 1, end);
        status["conditions"] = json!([{
            "type": "Ready", "status": "Unknown", "reason": reason, "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }]);
        assert_eq!(is_rolling(&release("a", "v1", &status, None)), expected);
    }

    #[rstest]
    #[case::own_fault(Some("Failed"), Some("RolloutFailed"), None, true)]
    #[case::clusters_fault(Some("Failed"), Some("BlockedTemporarily"), None, false)]
    #[case::no_block(Some("Failed"), None, None, false)]
    #[case::superseded(Some("Superseded"), Some("RolloutFailed"), None, false)]
    #[case::succeeded_since(Some("Failed"), Some("RolloutFailed"), Some(9), false)]
    #[case::succeeded_before(Some("Failed"), Some("RolloutFailed"), Some(1), true)]
    fn a_failure_counts_until_the_release_succeeds_elsewhere(
        #[case] verdict: Option<&str>,
        #[case] reason: Option<&str>,
        #[case] healthy_from: Option<u32>,
        #[case] expected: bool,
    ) {
        let mut releases = vec![release("a", "v2", &activation(verdict, 3, Some(5)), reason)];
        if let Some(start) = healthy_from {
            releases.push(release("b", "v2", &activation(Some("Healthy"), start, None), None));
        }
        let prefix = AnnotationPrefix::default();
        let trials = releases.iter().filter_map(|release| Trial::from_release(release, &prefix));
        assert_eq!(still_fails(trials), expected);
    }
}
