//! Puts the consequences of a rollback into words, one function for each row of the preview.

use std::collections::BTreeSet;

use belay_api::{AnnotationPrefix, Release, gates::Verdict};
use belay_engine::{
    annotations::is_gitops,
    history::{self, images, last_activation},
};
use belay_ownership::Identity;
use jiff::Timestamp;

use super::preview::{DigestChange, ImageChange};
use crate::{
    facts::{
        age,
        helm::{Forecast, HelmRelease},
        history::image_tag,
        live::{LiveContainer, LiveWorkload, shorten_digest},
    },
    read::Snapshot,
};

/// Describes the Release to roll back to, such as `last healthy, ran 3d`.
pub(super) fn describe_destination(release: &Release, now: Timestamp) -> String {
    let last_run = describe_last_run(release, now);
    match history::label(release) {
        Some(label) => format!("{label}, {last_run}"),
        None => last_run,
    }
}

fn describe_last_run(release: &Release, now: Timestamp) -> String {
    let Some(last) = last_activation(release) else { return "it never ran".to_owned() };

    let mut verdict = match &last.verdict {
        Some(verdict) if verdict.known() == Some(Verdict::Healthy) => "last healthy".to_owned(),
        Some(verdict) => format!("last {}", verdict.as_str().to_ascii_lowercase()),
        None => "never judged".to_owned(),
    };
    if history::is_proven(release) && !history::is_healthy(release) {
        verdict = format!("has worked before, {verdict}");
    }

    let end = last.end_time.as_ref().map_or(now, |time| time.0);
    format!("{verdict}, ran {}", age::format_between(last.start_time.0, end))
}

/// Lists each container's image before and after the rollback. A container that the Release does
/// not name gets the Release's first image.
pub(super) fn image_changes(containers: &[&LiveContainer], to: &Release) -> Vec<ImageChange> {
    let images = images(to);
    let Some(first) = images.first() else { return Vec::new() };

    let changes = containers.iter().map(|container| {
        let name = container.name.to_string();
        let image = images.iter().find(|image| image.container == name).unwrap_or(first);
        ImageChange { container: name, from: container.image.clone(), to: image.asked.clone() }
    });
    changes.collect()
}

/// Returns the shortened digests of both Releases, unless the version already is a digest.
pub(super) fn digest_change(from: &Release, to: &Release) -> Option<DigestChange> {
    if history::version(to).is_digest() {
        return None;
    }
    let old = images(from).first()?.digest.as_deref()?;
    let new = images(to).first()?.digest.as_deref()?;
    Some(DigestChange { from: shorten_digest(old), to: shorten_digest(new) })
}

/// Says which update follows the rollback. `will_hold` is set if the user gave `--hold`, and
/// `will_block` if the rollback blocks the version that it leaves.
pub(super) fn describe_next_update(
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
    from: &Release,
    to: &Release,
    will_hold: bool,
    will_block: bool,
) -> String {
    if will_hold {
        let held = image_tag(to);
        return format!("held at {held}: nothing moves until you resume it");
    }
    if let Some(held) = live.hold(prefix) {
        return format!("held ({held}): nothing moves until you resume it");
    }

    let from_tag = history::tag(from);
    let to_tag = history::tag(to);
    let rank = live.order([from], prefix).rank(from_tag, None);

    let blocked = if !will_block {
        "nothing is blocked".to_owned()
    } else if rank.has_no_order() {
        format!("{from_tag} is blocked")
    } else {
        format!("the existing releases above {to_tag} up to {from_tag} are blocked")
    };
    let next = if live.is_in_manual_mode(prefix) {
        "the next `deploy`"
    } else if rank.is_digest() {
        "the next push"
    } else if will_block {
        "the next new release"
    } else {
        "the next newer release"
    };
    format!("{blocked}; {next} will be applied; --hold to stay")
}

/// Says who owns the images of these containers, and what the rollback does about that.
pub(super) fn describe_ownership(live: &LiveWorkload, containers: &[&LiveContainer]) -> String {
    if !live.has_managed_fields {
        return "the workload has no managedFields: the operator takes the image over".to_owned();
    }

    let operator = &live.operator_manager;
    let is_owned_by_operator = containers.iter().all(|container| container.is_owned_by(operator));
    let managers = containers.iter().flat_map(|container| container.managers());
    let others: BTreeSet<_> = managers.filter(|manager| manager != operator).collect();

    if others.is_empty() {
        return if is_owned_by_operator {
            format!("image owned by {operator}: no conflict expected")
        } else {
            "nobody owns the image: no conflict expected".to_owned()
        };
    }

    let has_gitops = others.iter().any(|manager| is_gitops(manager));
    let others = Vec::from_iter(others).join(", ");
    if has_gitops {
        format!("image owned by {others}: a GitOps controller puts its own back")
    } else if is_owned_by_operator {
        format!("image owned by {operator} and {others}: Belay takes sole ownership")
    } else {
        format!("image owned by {others}: taken over from it")
    }
}

/// Describes what the next `helm upgrade` will do after the rollback.
pub(super) fn describe_helm_upgrade(
    snapshot: &Snapshot,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
    containers: &[&LiveContainer],
    changes: &[ImageChange],
) -> Vec<String> {
    let helm_release = HelmRelease::from_records(live, &snapshot.helm_records);
    // The rollback leaves the operator as the owner of the image, whoever owns it now.
    let owners = [Identity::applier(&live.operator_manager)];

    let mut lines: Vec<String> = Vec::new();
    for container in containers {
        let name = container.name.to_string();
        let Some(change) = changes.iter().find(|change| change.container == name) else { continue };
        let after = Forecast::assuming(&helm_release, live, container, &change.to, &owners, prefix);
        for line in after.map(|forecast| forecast.short_lines()).unwrap_or_default() {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
    }

    if lines.is_empty() {
        lines.push("Helm did not install this workload".to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{from_value, json};

    use super::*;

    fn release(tag: &str) -> Release {
        let revisions = json!([{ "name": "application", "id": tag }]);
        from_value(json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release", "metadata": {},
            "config": { "targetName": "web", "revisions": revisions },
        }))
        .unwrap()
    }

    #[rstest]
    #[case("true", "held (true): nothing moves")]
    #[case("v2.0.0", "held (v2.0.0): nothing moves")]
    #[case("false", "the existing releases above v2.0.0 up to v2.1.0 are blocked")]
    fn next_update_waits_only_for_a_hold_in_force(#[case] hold: &str, #[case] expected: &str) {
        let prefix = AnnotationPrefix::default();
        let workload = from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": { "name": "web", "annotations": { "belay.dev/hold": hold } },
        }))
        .unwrap();
        let live = LiveWorkload::from_object(&workload, &prefix);
        let will_hold = false;
        let will_block = true;

        let (from, to) = (release("v2.1.0"), release("v2.0.0"));
        let text = describe_next_update(&live, &prefix, &from, &to, will_hold, will_block);
        assert!(text.starts_with(expected), "{text}");
    }
}
