//! What a target learns from other Releases: which rollouts are in progress, and which releases
//! failed elsewhere.

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release,
    annotations::AnnotationKey,
    conditions::find,
    gates::Verdict,
    reasons::{BlockedReason, ReleaseReadyReason},
};

pub use crate::history::is_healthy;
use crate::{
    Timestamp,
    annotations::{Source, annotation},
    block::Block,
    history::{Evidence, activations, has_failed, last_activation, verdict},
};

/// Whether a Release is being rolled out: it is active, has no verdict and is not complete. A
/// baking Release does not count against the limit on concurrent rollouts.
pub fn is_rolling(release: &Release) -> bool {
    let Some(status) = &release.status else { return false };
    let is_open = status
        .activations
        .last()
        .is_some_and(|last| last.end_time.is_none() && last.verdict.is_none());
    let reason = find(&status.conditions, "Ready").map(|ready| ready.reason.as_str());
    is_open
        && [ReleaseReadyReason::Rolling, ReleaseReadyReason::Pausing]
            .iter()
            .any(|rolling| reason == Some(rolling.as_str()))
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
    /// Returns the repository, the tag and the result, if the Release has a result.
    pub fn of<'r>(
        release: &'r Release,
        prefix: &AnnotationPrefix,
    ) -> Option<(Source, &'r str, Self)> {
        let revision = release.config().revisions.first()?;
        let trial = if failed_by_itself(release, prefix) {
            Self::Failed(last_activation(release)?.end_time.as_ref().map(|time| time.0))
        } else {
            let healthy =
                activations(release).iter().filter(|one| verdict(one) == Some(Verdict::Healthy));
            Self::Healthy(healthy.map(|one| one.start_time.0).max()?)
        };
        Some((revision.source.as_deref()?.parse().ok()?, &revision.id, trial))
    }
}

/// Whether a release failed in one of these trials and has not succeeded in any since.
pub fn still_fails(trials: impl IntoIterator<Item = Trial>) -> bool {
    let latest = trials.into_iter().max_by_key(|trial| match *trial {
        Trial::Failed(end) => (end, false),
        Trial::Healthy(start) => (Some(start), true),
    });
    matches!(latest, Some(Trial::Failed(_)))
}

/// The repository and tag of a Release that its target was rolled back from and has not run since.
pub fn rolled_back<'r>(
    release: &'r Release,
    prefix: &AnnotationPrefix,
) -> Option<(Source, &'r str)> {
    let (block, last) = (block(release, prefix)?, last_activation(release)?);
    let is_left = block.to.is_some() && block.ordinal == last.ordinal && last.end_time.is_some();
    let revision = release.config().revisions.first().filter(|_| is_left)?;
    Some((revision.source.as_deref()?.parse().ok()?, &revision.id))
}

fn block(release: &Release, prefix: &AnnotationPrefix) -> Option<Block> {
    Block::parse(annotation(&release.metadata, prefix, AnnotationKey::Blocked)?).ok()
}

/// A temporary block means that the cluster was at fault, not the release.
fn failed_by_itself(release: &Release, prefix: &AnnotationPrefix) -> bool {
    has_failed(release)
        && block(release, prefix).is_some_and(|block| {
            // Earlier versions of Belay made the third block last, whoever was at fault.
            let ran_out_of_tries =
                block.count >= 3 && Evidence::of(release, false) != Evidence::Faulty;
            block.reason == BlockedReason::RolloutFailed && !ran_out_of_tries
        })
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
    fn a_rollout_under_way_is_active_and_not_complete(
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
        let mut all = vec![release("a", "v2", &activation(verdict, 3, Some(5)), reason)];
        if let Some(start) = healthy_from {
            all.push(release("b", "v2", &activation(Some("Healthy"), start, None), None));
        }
        let prefix = AnnotationPrefix::default();
        let trials = all.iter().filter_map(|one| Some(Trial::of(one, &prefix)?.2));
        assert_eq!(still_fails(trials), expected);
    }
}
