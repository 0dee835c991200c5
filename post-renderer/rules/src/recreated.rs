//! Starts a recreated workload on the version that its predecessor ran.
//!
//! The operator would restore that version anyway. Until then the chart's older version would run,
//! and it may not understand the data that the newer one has written. Wherever the operator might
//! decide otherwise, the chart's image passes, and the decision stays with the operator.

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release,
    annotations::AnnotationKey,
    conditions::{find, is_false},
    reasons::ActiveReason,
    release::{ReleaseStatus, Verdict as RunVerdict},
};
use belay_workload::{
    image::is_writable,
    order::Order,
    release::{has_lost_availability, tag},
};

use super::{ImageDecision, ImageQuestion, ImageVerdict, kept::is_higher, parse_image};

/// Returns the verdict for a followed container of a workload that does not exist. `releases` are
/// those of its target, and `of_group` those of the other members of its group.
pub fn decide(
    question: &ImageQuestion<'_>,
    releases: &[Release],
    of_group: &[&Release],
    order: &Order,
    prefix: &AnnotationPrefix,
) -> Option<ImageVerdict> {
    let chart_image = question.chart_image?;
    // The Release that ran last. Of two that started at the same time, one that still runs wins.
    let last = releases.iter().max_by_key(|release| {
        let run = release.status.as_ref()?.activations.last()?;
        Some((run.start_time.0, run.end_time.is_none()))
    })?;

    let status = last.status.as_ref()?;
    let mut same_version = of_group.iter().filter(|other| tag(other) == tag(last));
    let has_failed_anywhere =
        has_failed(last, prefix) || same_version.any(|other| has_failed(other, prefix));
    if has_failed_anywhere || !last_run_counts(status) {
        return None;
    }

    // `asked` is the image as the operator applied it, before admission control could change it.
    let mut images = status.images.iter().map(|image| &image.asked);
    let image = images.find(|image| is_newer_version(image, chart_image, order))?;

    let decision = ImageDecision::Preserve { image: image.clone() };
    Some(ImageVerdict::new(question, decision, "it ran before the workload was deleted"))
}

/// Whether `image` is a higher version of the chart's, in the same repository and variant.
fn is_newer_version(image: &str, chart_image: &str, order: &Order) -> bool {
    let Some(parsed) = parse_image(image) else { return false };
    let Some(chart) = parse_image(chart_image) else { return false };
    parsed.repository() == chart.repository()
        && !parsed.is_other_variant(&chart, order)
        && is_writable(image)
        && is_higher(order, image, chart_image)
}

/// Whether a Release is blocked, or its last run has failed or lost its pods.
fn has_failed(release: &Release, prefix: &AnnotationPrefix) -> bool {
    let mut annotations = release.metadata.annotations.iter().flatten();
    if annotations.any(|(key, _)| *key == prefix.key(AnnotationKey::Blocked)) {
        return true;
    }

    let Some(status) = &release.status else { return false };
    find(&status.conditions, "Healthy").is_some_and(is_false) || has_lost_availability(status)
}

/// Whether the last run was healthy, or was one of Belay's updates that had no verdict yet.
fn last_run_counts(status: &ReleaseStatus) -> bool {
    let Some(run) = status.activations.last() else { return false };
    match &run.verdict {
        Some(verdict) => verdict.known() == Some(RunVerdict::Healthy),
        None => find(&status.conditions, "Active")
            .is_some_and(|active| active.reason == ActiveReason::Applied.as_str()),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    /// `state` is the verdict of the only run, `Blocked`, the reason of a run without a verdict, or
    /// `Down:` and the message of a healthy version's `Available=False`.
    fn release(image: &str, minute: u8, state: &str) -> Release {
        let time = format!("2026-03-01T10:{minute:02}:00Z");
        let version = image.rsplit(':').next();
        let outage = state.strip_prefix("Down:");
        let verdict = match state {
            "Healthy" | "Failed" => state.into(),
            _ if state == "Blocked" || outage.is_some() => "Healthy".into(),
            _ => Value::Null,
        };
        let annotations =
            if state == "Blocked" { json!({ "belay.dev/blocked": "{}" }) } else { json!({}) };
        let active = json!({
            "type": "Active", "status": "True", "reason": state, "message": "",
            "lastTransitionTime": time,
        });
        let available = json!({
            "type": "Available", "status": if outage.is_some() { "False" } else { "True" },
            "reason": "Tested", "message": outage.unwrap_or_default(), "lastTransitionTime": time,
        });
        let release = json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
            "metadata": { "name": "till-1", "annotations": annotations },
            "config": { "targetName": "till", "revisions": [{ "name": "application", "id": version }] },
            "status": {
                "images": [{ "container": "app", "asked": image }],
                "activations": [{ "ordinal": 1, "startTime": time, "verdict": verdict }],
                "conditions": [active, available],
            },
        });
        serde_json::from_value(release).unwrap()
    }

    /// The chart says 4.1.0, and 4.1.5 was healthy before the last Release.
    #[rstest]
    #[case::healthy("till:4.2.0", "Healthy", true)]
    #[case::in_its_bake("till:4.2.0", "Applied", true)]
    #[case::an_unjudged_accident("till:4.2.0", "WrittenByOther", false)]
    #[case::failed("till:4.2.0", "Failed", false)]
    #[case::unavailable("till:4.2.0", "Down: too few pods", false)]
    #[case::bad_values("till:4.2.0", "Down: during a rollout that Belay did not begin", true)]
    #[case::blocked("till:4.2.0", "Blocked", false)]
    #[case::lower_than_the_chart("till:4.0.0", "Healthy", false)]
    #[case::another_repository("scale:4.2.0", "Healthy", false)]
    #[case::the_same_name_in_another_folder("other/till:4.2.0", "Healthy", false)]
    #[case::another_variant("till:4.2.0-alpine", "Healthy", false)]
    fn only_a_newer_version_that_worked_replaces_the_charts(
        #[case] last_image: &str,
        #[case] state: &str,
        #[case] is_started: bool,
    ) {
        let releases = [release(last_image, 30, state), release("till:4.1.5", 10, "Healthy")];

        let verdict = decide(
            &ImageQuestion::of_till("till:4.1.0"),
            &releases,
            &[],
            &Order::default(),
            &AnnotationPrefix::default(),
        );

        let image = verdict.as_ref().and_then(|verdict| verdict.decision.image());
        assert_eq!(image, is_started.then_some(last_image));
    }

    #[rstest]
    #[case::healthy("mailer:4.2.0", "Healthy", true)]
    #[case::blocked("mailer:4.2.0", "Blocked", false)]
    #[case::unavailable("mailer:4.2.0", "Down: too few pods", false)]
    #[case::another_version("mailer:4.1.7", "Blocked", true)]
    fn a_version_that_has_failed_on_another_member_does_not_return(
        #[case] image: &str,
        #[case] state: &str,
        #[case] is_started: bool,
    ) {
        let releases = [release("till:4.2.0", 30, "Healthy")];
        let of_member = release(image, 30, state);

        let prefix = AnnotationPrefix::default();
        let verdict = decide(
            &ImageQuestion::of_till("till:4.1.0"),
            &releases,
            &[&of_member],
            &Order::default(),
            &prefix,
        );

        assert_eq!(verdict.is_some(), is_started);
    }
}
