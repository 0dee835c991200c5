//! Knows whether the pod template has changed since it last served for a bake.
//!
//! If a version fails that has worked, the cause may be its image, its values or a database. Belay
//! cannot know which, so it only states that the template has changed. A rollback would change
//! only the image and block the version, so a policy first leaves people an hour to undo the
//! change.

use belay_api::{Release, Signature, annotations::AnnotationKey, conditions::AVAILABLE};
use jiff::{SignedDuration, Timestamp};

use crate::{
    history::{condition, is_healthy, is_proven, is_unavailable, open_activation, tag},
    judge::RolloutState,
    notes,
    plan::{
        PodHealth, Rollout, Step, common::objects::annotate_release, findings::Findings,
        target_view::Target,
    },
    stored::{healthy_template::HealthyTemplate, template_change},
    support::time,
};

/// This outlasts Helm's usual timeouts, so that a policy does not race `--atomic`.
const POLICY_WAIT: SignedDuration = SignedDuration::from_hours(1);

fn present_hash(target: &Target<'_>) -> Option<String> {
    let workload = target.workload;
    let containers = workload.containers.iter().map(|container| &container.live);
    let other_images = containers
        .filter(|container| !target.settings.containers.contains(&container.name))
        .map(|container| (container.name.name.as_str(), container.image.as_str()));
    Some(Signature::of(workload.template_hash.as_ref()?, other_images).as_str().to_owned())
}

/// The annotation for the first run of a Release, if that run has the present template.
pub(in crate::plan) fn first_annotation(target: &Target<'_>, ordinal: i64) -> Option<String> {
    let hash = present_hash(target)?;
    Some(HealthyTemplate { hash, ordinal, ..HealthyTemplate::default() }.to_annotation())
}

/// Returns `None` if the annotation is missing or damaged.
fn stored(target: &Target<'_>, release: &Release) -> Option<HealthyTemplate> {
    HealthyTemplate::parse(target.history.annotation(release, AnnotationKey::HealthyTemplate)?)
}

/// The annotation of the active Release, with all that has not been stored yet.
fn load(target: &Target<'_>) -> Option<HealthyTemplate> {
    let active = target.active?;
    let ordinal = open_activation(active)?.ordinal;
    let present = present_hash(target)?;

    let begin_with = |hash| HealthyTemplate { hash, ordinal, ..HealthyTemplate::default() };
    let mut template = match stored(target, active) {
        Some(stored) if stored.ordinal == ordinal => stored,
        // No change is recorded, and a hash without `ordinal` may differ even without one.
        Some(stored) if is_healthy(active) && stored.changed_to.is_none() => {
            begin_with(present.clone())
        }
        Some(stored) if is_proven(active) && !has_served(target, &present) => {
            begin_with(stored.hash)
        }
        _ => begin_with(present.clone()),
    };

    if *template.changed_to.as_ref().unwrap_or(&template.hash) != present {
        template.changed_to = Some(present);
        template.serving_since = None;
        template.served = None;
    }
    if template.changed_to.is_some() && is_unavailable(active) {
        template.outage_since.get_or_insert(condition(active, AVAILABLE)?.last_transition_time.0);
    }
    Some(template)
}

/// Whether any version was last healthy with this template.
fn has_served(target: &Target<'_>, hash: &str) -> bool {
    let worked = target.releases().filter(|release| is_proven(release) || is_healthy(release));
    worked.filter_map(|release| stored(target, release)).any(|template| template.hash == hash)
}

/// Keeps the annotation of the active Release up to date.
pub(in crate::plan) fn save(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Option<Step> {
    let (Some(active), Some(_)) = (target.active, &rollout.state) else { return None };
    let mut template = load(target)?;
    if template.changed_to.is_some() && target.workload.rollout.is_observed() {
        template = bake(target, rollout, template, findings);
    }
    findings.wake_if_set(policy_waits_until(target));

    if stored(target, active).as_ref() == Some(&template) {
        return None;
    }
    Some(annotate_release(active, AnnotationKey::HealthyTemplate, template.to_annotation()))
}

/// Counts how long a changed template has served. After a bake's time, it is the healthy one.
fn bake(
    target: &Target<'_>,
    rollout: &Rollout,
    template: HealthyTemplate,
    findings: &mut Findings,
) -> HealthyTemplate {
    let earlier = time::signed(template.served.unwrap_or_default());
    if !target.has_pods() {
        let Some(since) = template.serving_since else { return template };
        let served = time::unsigned(time::between(since, target.now).saturating_add(earlier));
        return HealthyTemplate { serving_since: None, served: Some(served), ..template };
    }

    let facts = &target.workload.rollout;
    let is_up = matches!(rollout.state, Some(RolloutState::Healthy | RolloutState::Baking { .. }))
        && matches!(rollout.pod_health, PodHealth::Serving)
        && facts.available > 0
        && !facts.is_unfinished();
    if !is_up {
        // The pods that start after zero replicas have interrupted nothing.
        let is_starting = template.serving_since.is_none() && target.failing_pod().is_none();
        let served = if is_starting { template.served } else { None };
        return HealthyTemplate { serving_since: None, served, ..template };
    }
    if !facts.is_settled() {
        return template;
    }

    let since = template.serving_since.unwrap_or(target.now);
    let remaining = time::signed(target.settings.bake).saturating_sub(earlier);
    if !findings.is_due_or_wake(time::after_signed(since, remaining), target.now) {
        return HealthyTemplate { serving_since: Some(since), ..template };
    }
    let hash = template.changed_to.unwrap_or(template.hash);
    HealthyTemplate { hash, ordinal: template.ordinal, ..HealthyTemplate::default() }
}

/// The end of the outage's first hour, if that is ahead and the template has changed.
pub(in crate::plan) fn policy_waits_until(target: &Target<'_>) -> Option<Timestamp> {
    let until = time::after_signed(load(target)?.outage_since?, POLICY_WAIT);
    (target.now < until).then_some(until)
}

/// Whether the template is the last healthy one again, and has not served for a bake since.
pub(super) fn is_undone(target: &Target<'_>) -> bool {
    load(target).is_some_and(|template| template.changed_to == Some(template.hash))
}

/// Says that the template differs from the last healthy one, if it does.
pub(in crate::plan) fn describe_change(target: &Target<'_>) -> Option<String> {
    if load(target)?.hash == present_hash(target)? {
        return None;
    }

    let active = target.active?;
    Some(template_change::clause(tag(active), is_proven(active)))
}

/// A message about failing pods, followed by the change of the template if there is one.
pub(in crate::plan) fn with_change(target: &Target<'_>, failure: &str) -> String {
    template_change::append(failure, describe_change(target).as_deref())
}

/// The change of the template that a Release's verdict has named.
pub(in crate::plan) fn noted_change(release: &Release) -> Option<&str> {
    notes::template_change(&release.status.as_ref()?.conditions)
}

/// A stored message about a failure, without the `noted` change of the template if that is over.
pub(in crate::plan) fn without_undone_change<'m>(
    target: &Target<'_>,
    message: &'m str,
    noted: Option<&str>,
) -> &'m str {
    match noted {
        Some(change) if describe_change(target).is_none() => {
            template_change::remove(message, change)
        }
        _ => message,
    }
}
