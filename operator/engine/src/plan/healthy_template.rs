//! Names a Helm upgrade as the suspect if a version that has worked fails with its pod template.
//!
//! A rollback changes only the image. After bad values every version fails, and each further
//! rollback would only block a good one. So Belay remembers the pod template with which each
//! version was last healthy. The suspect is the last upgrade that changed the template before the
//! pods began to fail.

use belay_api::{Release, Signature, annotations::AnnotationKey, gates::Verdict, limits};
use belay_workload::UpgradeMark;
use jiff::Timestamp;

use super::{
    Step,
    common::objects::annotate_release,
    findings::Findings,
    rollout::{PodHealth, Rollout},
    target_view::Target,
};
use crate::{
    healthy_template::HealthyTemplate,
    history::{activations, is_proven, tag, verdict},
    judge::RolloutState,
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
    Some(HealthyTemplate {
        hash: hash.as_str().to_owned(),
        helm_upgrade,
        ..HealthyTemplate::default()
    })
}

/// The stored template of a Release, with any change that has not been stored yet.
fn load(target: &Target<'_>, release: &Release) -> Option<HealthyTemplate> {
    let mut stored = HealthyTemplate::from_release(release, &target.operator.prefix)?;
    let HealthyTemplate { hash, helm_upgrade, .. } = current(target)?;
    let changed_to = (hash != stored.hash).then_some(hash);
    if changed_to == stored.changed_to {
        return Some(stored);
    }

    let is_by_helm = helm_upgrade > stored.helm_upgrade.max(last_healthy_start(release));
    let was_unavailable =
        target.workload.rollout.availability.is_some_and(|availability| {
            !availability.available && availability.since < helm_upgrade
        });
    if is_by_helm && changed_to.is_some() && !stored.is_failing && !was_unavailable {
        stored.suspect = helm_upgrade;
        stored.is_failing = true;
    }
    Some(HealthyTemplate { helm_upgrade, changed_to, ..stored })
}

/// When the last run began in which the Release became healthy.
fn last_healthy_start(release: &Release) -> Option<Timestamp> {
    let run = activations(release).iter().rfind(|run| verdict(run) == Some(Verdict::Healthy))?;
    Some(run.start_time.0)
}

/// Keeps the annotation of the active Release up to date. The current template becomes the healthy
/// one when its pods have served for a bake's time.
pub(super) fn save(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Option<Step> {
    let active = target.active.filter(|_| rollout.state == Some(RolloutState::Healthy))?;
    let current = current(target)?;
    let stored = HealthyTemplate::from_release(active, &target.operator.prefix);
    let is_failing = matches!(rollout.pod_health, PodHealth::Failing(_));
    if !is_failing && stored.as_ref() == Some(&current) {
        return None;
    }

    let is_serving = matches!(rollout.pod_health, PodHealth::Serving)
        && target.has_pods()
        && target.workload.rollout.is_settled();
    let template = if is_serving && has_baked(target, &current, findings) {
        current
    } else {
        let mut template = load(target, active)?;
        if is_serving || is_failing {
            template.is_failing = is_failing;
        }
        template
    };

    if stored.as_ref() == Some(&template) {
        return None;
    }
    Some(annotate_release(active, AnnotationKey::HealthyTemplate, template.to_annotation()))
}

/// Without a readiness probe, even pods that crash complete their rollout and are available for a
/// moment. A workload without replicas may get its first pod long after the upgrade.
fn has_baked(target: &Target<'_>, template: &HealthyTemplate, findings: &mut Findings) -> bool {
    let facts = &target.workload.rollout;
    let rolled_out = facts.progressing.as_ref().and_then(|progressing| progressing.last_update);
    let available = facts.availability.and_then(|availability| availability.since);
    let Some(since) = rolled_out.max(available).max(template.helm_upgrade) else { return true };
    findings.is_due_or_wake(time::after(since, target.settings.bake), target.now)
}

/// If the suspect has been undone, the time until which the pods may take to come back.
pub(super) fn recovering_until(target: &Target<'_>, active: &Release) -> Option<Timestamp> {
    let template = load(target, active)?;
    let is_undone = template.suspect.is_some() && template.changed_to.is_none();
    if !is_undone || target.failing_pod().is_some() {
        return None;
    }

    let until = time::after(template.helm_upgrade?, target.settings.deadline);
    (target.now < until).then_some(until)
}

/// Describes the suspect, if Helm has changed the pod template since `release` was last healthy.
pub(super) fn suspect(target: &Target<'_>, release: &Release) -> Option<String> {
    let if_changed = |release| load(target, release).filter(|stored| stored.changed_to.is_some());
    let own = if_changed(release).filter(|_| is_proven(release))?;

    // Belay follows the upgrades only on the Release that runs, so after a rollback the one that
    // was healthy last knows more.
    let last_healthy = target.releases().max_by_key(|release| last_healthy_start(release));
    let upgrade = last_healthy.and_then(if_changed).unwrap_or(own).suspect?;

    let version = tag(release);
    Some(format!(
        "{HELM_CHANGED_TEMPLATE} {version} was last healthy, so its upgrade of {} is the suspect",
        upgrade.strftime("%Y-%m-%d %H:%M:%S UTC")
    ))
}

/// Adds the suspect to a message about the failing pods of `release`, if there is one.
pub(super) fn add_suspect(target: &Target<'_>, release: &Release, message: &mut String) {
    if let Some(suspect) = suspect(target, release) {
        *message = format!("{}; {suspect}", limits::clip(message, MAX_FAILURE));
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
