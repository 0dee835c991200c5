//! Starts a recreated workload on the version that its predecessor ran.
//!
//! The operator would restore that version anyway. Until then the chart's older version would run,
//! and it may not understand the data that the newer one has written. So this takes the last
//! version that has worked and is not blocked. An outage says nothing against a version.

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix, NamedValue as _, Open, Release,
    annotations::AnnotationKey,
    conditions::find,
    reasons::{ActiveReason, HealthyReason},
    release::Verdict,
};
use belay_workload::{
    image::is_writable,
    order::Order,
    release::{activations, images, last_activation, tag},
};

use super::{ImageDecision, ImageQuestion, ImageVerdict};
use crate::{
    object::versions::{is_higher, parse_image},
    problem::{Harm, ImageHarm, Problem, short_version_of},
};

/// Returns the verdict for a followed container of a workload that does not exist. `releases` are
/// those of its target, and `failed_in_group` the [failed versions](failed_versions) of its group.
pub fn decide(
    question: &ImageQuestion<'_>,
    releases: &[Release],
    failed_in_group: &BTreeSet<&str>,
    order: &Order,
    prefix: &AnnotationPrefix,
) -> Option<ImageVerdict> {
    let chart_image = question.chart_image?;
    // Of two Releases that started at the same time, one that still runs is the later one.
    let mut by_start: Vec<_> = releases.iter().collect();
    by_start.sort_by_key(|release| {
        last_activation(release).map(|run| (run.start_time.0, run.end_time.is_none()))
    });
    let last = *by_start.last()?;

    let good = by_start.into_iter().rfind(|release| {
        let has_worked = has_verdict(release, Verdict::Healthy)
            || (std::ptr::eq(*release, last) && is_update_in_its_bake(release));
        has_worked && !has_failed(release, prefix) && !failed_in_group.contains(tag(release))
    })?;

    // `asked` is the image as the operator applied it, before admission control could change it.
    let mut images = images(good).iter().map(|image| &image.asked);
    let image = images.find(|image| is_newer_version(image, chart_image, order))?;

    let decision = ImageDecision::Preserve { image: image.clone() };
    let harm = Harm::Image(ImageHarm::Recreated { version: short_version_of(image) });
    Some(ImageVerdict {
        warnings: vec![Problem::new(question.object_name(), harm, Vec::new())],
        ..ImageVerdict::new(question, decision, "it ran before the workload was deleted")
    })
}

/// The versions among these Releases that must not return.
pub fn failed_versions<'r>(
    releases: &'r [Release],
    prefix: &AnnotationPrefix,
) -> impl Iterator<Item = &'r str> {
    releases.iter().filter(|release| has_failed(release, prefix)).map(tag)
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

/// Whether a Release is blocked, has failed an analysis, or has failed and never been healthy.
fn has_failed(release: &Release, prefix: &AnnotationPrefix) -> bool {
    let mut annotations = release.metadata.annotations.iter().flatten();
    let mut conditions = release.status.iter().flat_map(|status| &status.conditions);

    annotations.any(|(key, _)| *key == prefix.key(AnnotationKey::Blocked))
        || conditions.any(|condition| condition.reason == HealthyReason::AnalysisFailed.as_str())
        || (has_verdict(release, Verdict::Failed) && !has_verdict(release, Verdict::Healthy))
}

fn has_verdict(release: &Release, wanted: Verdict) -> bool {
    activations(release)
        .iter()
        .any(|run| run.verdict.as_ref().and_then(Open::known) == Some(wanted))
}

/// Whether the last run is one of Belay's updates, and has no verdict yet.
fn is_update_in_its_bake(release: &Release) -> bool {
    let active = release.status.as_ref().and_then(|status| find(&status.conditions, "Active"));
    last_activation(release).is_some_and(|run| run.verdict.is_none())
        && active.is_some_and(|active| active.reason == ActiveReason::Applied.as_str())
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
    #[case::healthy("till:4.2.0", "Healthy", Some("till:4.2.0"))]
    #[case::in_its_bake("till:4.2.0", "Applied", Some("till:4.2.0"))]
    #[case::in_an_outage("till:4.2.0", "Down: too few pods", Some("till:4.2.0"))]
    #[case::an_unjudged_accident("till:4.2.0", "WrittenByOther", Some("till:4.1.5"))]
    #[case::failed("till:4.2.0", "Failed", Some("till:4.1.5"))]
    #[case::blocked("till:4.2.0", "Blocked", Some("till:4.1.5"))]
    #[case::lower_than_the_chart("till:4.0.0", "Healthy", None)]
    #[case::another_repository("scale:4.2.0", "Healthy", None)]
    #[case::the_same_name_in_another_folder("other/till:4.2.0", "Healthy", None)]
    #[case::another_variant("till:4.2.0-alpine", "Healthy", None)]
    fn only_a_newer_version_that_worked_replaces_the_charts(
        #[case] last_image: &str,
        #[case] state: &str,
        #[case] expected: Option<&str>,
    ) {
        let releases = [release(last_image, 30, state), release("till:4.1.5", 10, "Healthy")];

        let verdict = decide(
            &ImageQuestion::of_till("till:4.1.0"),
            &releases,
            &BTreeSet::new(),
            &Order::default(),
            &AnnotationPrefix::default(),
        );

        let image = verdict.as_ref().and_then(|verdict| verdict.decision.image());
        assert_eq!(image, expected);
    }

    #[rstest]
    #[case::healthy("mailer:4.2.0", "Healthy", true)]
    #[case::blocked("mailer:4.2.0", "Blocked", false)]
    #[case::failed("mailer:4.2.0", "Failed", false)]
    #[case::in_an_outage("mailer:4.2.0", "Down: too few pods", true)]
    #[case::another_version("mailer:4.1.7", "Blocked", true)]
    fn a_version_that_has_failed_on_another_member_does_not_return(
        #[case] image: &str,
        #[case] state: &str,
        #[case] is_started: bool,
    ) {
        let releases = [release("till:4.2.0", 30, "Healthy")];
        let of_member = [release(image, 30, state)];

        let prefix = AnnotationPrefix::default();
        let verdict = decide(
            &ImageQuestion::of_till("till:4.1.0"),
            &releases,
            &failed_versions(&of_member, &prefix).collect(),
            &Order::default(),
            &prefix,
        );

        assert_eq!(verdict.is_some(), is_started);
    }
}
