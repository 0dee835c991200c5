//! A target that a pipeline deploys. It has only Releases, Rollbacks and policies.

use belay_api::{
    AnnotationPrefix, Rollback, TargetName,
    conditions::find,
    reasons::{AnnotationsValidReason, RollbackRequiredReason, SucceededReason},
};
use belay_engine::{
    history::{condition, last_activation, name, tag},
    observed::PipelineFacts,
    plan::foresee_pipeline_rollback,
    settings::Settings,
};
use kube::ResourceExt as _;

use super::{
    automation::{self, Row, active},
    explanation::{Explanation, explain},
    plan::{Plan, PlanError, RollbackRequest, route},
};
use crate::{print::Icon, read::Snapshot};

/// Returns the rows that describe the target's state.
pub fn rows(snapshot: &Snapshot, prefix: Option<&AnnotationPrefix>) -> Vec<Row> {
    let active = active(snapshot);
    let (icon, text) = match active {
        Some(active) => (Icon::Good, format!("{} ({})", tag(active), name(active))),
        None => (Icon::Warn, "none is active; is the operator running?".to_owned()),
    };
    let mut release = Row { label: "Release", icon, text, explanation: None };
    for (kind, status) in [("RollbackRequired", "True"), ("Healthy", "False")] {
        if active.and_then(|active| condition(active, kind)).is_some_and(|one| one.status == status)
        {
            let explanation = Some(Explanation::of(RollbackRequiredReason::AnalysisFailed));
            release = Row {
                icon: Icon::Bad,
                text: format!("{}, {kind}={status}", release.text),
                explanation,
                ..release
            };
        }
    }
    let unparsable = snapshot.releases.values().filter_map(|release| {
        let one = condition(release, "AnnotationsValid").filter(|one| one.status == "False")?;
        Some(
            Row::of("Release", Icon::Warn, one, explain::<AnnotationsValidReason>(&one.reason))
                .about(name(release)),
        )
    });
    // Omit a Rollback that ended before the active Release started.
    let since = active.and_then(last_activation).map(|last| &last.start_time);
    let is_recent = |one: &&Rollback| {
        let end = one.status.as_ref().and_then(|status| status.completion_time.as_ref());
        end.is_none() || end >= since
    };
    let rollback = snapshot.rollbacks.values().find(is_recent).map(rollback);
    [release]
        .into_iter()
        .chain(unfinished(snapshot, prefix))
        .chain(unparsable)
        .chain(automation::rows(snapshot))
        .chain(rollback)
        .collect()
}

fn unfinished(snapshot: &Snapshot, prefix: Option<&AnnotationPrefix>) -> Option<Row> {
    let settings = Settings { prefix: snapshot.prefix(prefix), ..Settings::default() };
    let (target, facts) = (snapshot.name.parse().ok()?, facts(snapshot));
    let (release, start) = facts.unfinished_deployment(&target, &settings)?;
    let text = format!(
        "{} ({}) began at {start:.0} and has not ended; if it failed: kubectl release rollback {target} -n {}",
        tag(release),
        name(release),
        snapshot.namespace
    );
    Some(Row { label: "Deployment", icon: Icon::Warn, text, explanation: None })
}

fn facts(snapshot: &Snapshot) -> PipelineFacts {
    PipelineFacts {
        releases: snapshot.releases.values().cloned().collect(),
        rollbacks: snapshot.rollbacks.values().cloned().collect(),
        ..PipelineFacts::default()
    }
}

fn rollback(rollback: &Rollback) -> Row {
    let status = rollback.status.clone().unwrap_or_default();
    let end = find(&status.conditions, "Succeeded").filter(|_| status.is_terminal());
    let icon =
        end.map_or(Icon::Busy, |end| if end.status == "True" { Icon::Good } else { Icon::Bad });
    let message = status.message.as_deref().unwrap_or("it has not started");
    let url = status.deployment_url.as_deref().unwrap_or_default();
    let text = format!("{} by {}: {message} {url}", rollback.name_any(), rollback.spec.driver);
    let text = format!("{} (asked for {})", text.trim_end(), super::history::signature(rollback));
    let explanation = end.and_then(|end| explain::<SucceededReason>(&end.reason));
    Row { label: "Rollback", icon, text, explanation }
}

/// Plans a rollback with the operator's own rules.
pub fn plan(
    snapshot: &Snapshot,
    prefix: AnnotationPrefix,
    request: &RollbackRequest<'_>,
) -> Result<Plan, PlanError> {
    let target = snapshot
        .name
        .parse::<TargetName>()
        .map_err(|error| PlanError::Unknown(error.to_string()))?;
    let facts = facts(snapshot);
    let settings = Settings { prefix, ..Settings::default() };
    let ask = |named: Option<&str>| {
        Ok(foresee_pipeline_rollback(&target, &facts, &settings, named, request.force))
    };
    Ok(route(snapshot, request, ask)?.0)
}
