//! Names a Helm upgrade as the suspect if a version that has worked fails with its pod template.
//!
//! A rollback changes only the image. After bad values every version fails, and each further
//! rollback would only block a good one. So Belay remembers the pod template with which each
//! version was last healthy. That changes what Belay says, and never what it does.

use belay_api::{Release, Signature, annotations::AnnotationKey, limits};
use belay_workload::UpgradeMark;

use super::{
    Step,
    common::objects::annotate_release,
    findings::Findings,
    rollout::{PodHealth, Rollout},
    target_view::Target,
};
use crate::{
    healthy_template::HealthyTemplate,
    history::{is_proven, tag},
    judge::{RolloutState, pods::earlier_template_serves},
    stored::HELM_CHANGED_TEMPLATE,
    time,
};

/// How much of a failure's message stays before the suspect, so that a notification has both.
const MAX_FAILURE: usize = 300;

/// The workload's pod template as it is now.
pub(super) fn current(target: &Target<'_>) -> Option<HealthyTemplate> {
    let workload = target.workload;
    let containers = workload.containers.iter().map(|container| &container.live);
    let other_images = containers
        .filter(|container| !target.settings.containers.contains(&container.name))
        .map(|container| (container.name.name.as_str(), container.image.as_str()));
    let hash = Signature::of(workload.template_hash.as_ref()?, other_images);

    // If a client-side apply only removes a field, Helm's time in `managedFields` stays the same.
    // The post-renderer's mark still shows that upgrade.
    let helm_upgrade = workload.helm_wrote.max(target.upgrade_mark().map(UpgradeMark::time));
    Some(HealthyTemplate { hash: hash.as_str().to_owned(), helm_upgrade })
}

/// Stores the current template on the active Release, once its pods have served for a bake's time.
pub(super) fn save(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Option<Step> {
    let facts = &target.workload.rollout;
    let is_serving = rollout.state == Some(RolloutState::Healthy)
        && matches!(rollout.pod_health, PodHealth::Serving)
        && target.has_pods()
        && facts.is_settled();
    if !is_serving {
        return None;
    }

    let active = target.active?;
    let template = current(target)?;
    let stored = HealthyTemplate::from_release(active, &target.operator.prefix);
    if stored.is_some_and(|stored| stored.hash == template.hash) {
        return None;
    }

    // Without a readiness probe, even pods that crash complete their rollout.
    let rolled_out = facts.progressing.as_ref().and_then(|progressing| progressing.last_update);
    if let Some(changed) = rolled_out.max(template.helm_upgrade)
        && !findings.is_due_or_wake(time::after(changed, target.settings.bake), target.now)
    {
        return None;
    }
    Some(annotate_release(active, AnnotationKey::HealthyTemplate, template.to_annotation()))
}

/// Describes the suspect, if Helm has changed the pod template since `release` was last healthy.
pub(super) fn suspect(target: &Target<'_>, release: &Release) -> Option<String> {
    let healthy = HealthyTemplate::from_release(release, &target.operator.prefix)?;
    let template = current(target)?;
    let upgrade = template.helm_upgrade.filter(|time| Some(*time) > healthy.helm_upgrade)?;
    if template.hash == healthy.hash || !is_proven(release) {
        return None;
    }

    let version = tag(release);
    Some(format!(
        "{HELM_CHANGED_TEMPLATE} {version} was last healthy, so its upgrade of {} is the suspect",
        upgrade.strftime("%Y-%m-%d %H:%M:%S UTC")
    ))
}

/// Adds the suspect to the message about a failed rollback to `release`, if there is one.
pub(super) fn add_suspect(target: &Target<'_>, release: &Release, message: &mut String) {
    if let Some(suspect) = suspect(target, release) {
        *message = format!("{}; {suspect}", limits::clip(message, MAX_FAILURE));
    }
}

/// Adds the suspect to a message about the active Release's failing pods, if its pods from before
/// the upgrade still serve. Otherwise the upgrade may have been an attempt to mend the failure.
pub(super) fn add_suspect_if_old_pods_serve(target: &Target<'_>, message: &mut String) {
    if let Some(active) = target.active
        && earlier_template_serves(target.last_seen_pods())
    {
        add_suspect(target, active, message);
    }
}

/// A stored message about a failed rollback, without its suspect if that upgrade has been undone.
/// If the pods still fail then, the cause lies elsewhere.
pub(super) fn without_cleared_suspect<'m>(target: &Target<'_>, message: &'m str) -> &'m str {
    let is_cleared = target.active.is_none_or(|active| suspect(target, active).is_none());
    match message.split_once(HELM_CHANGED_TEMPLATE) {
        Some((failure, _)) if is_cleared => failure.trim_end_matches([';', ':', ' ']),
        _ => message,
    }
}
