//! Finds a setup that cannot work, and the commands that correct it.
//!
//! A workload may need something that the operator was not given, such as the permission to read
//! pull secrets. Or it may have its annotations where the operator does not look. The target's
//! status then shows only a symptom, or there is no target at all.

pub mod applied;
mod misplaced;
pub mod operator;
mod problem;
mod pull_secrets;

use belay_api::{AnnotationPrefix, NextStep, annotations::AnnotationKey};
use belay_engine::{
    advice::{OwnValues, Suggestion},
    notes::lacks_permission,
};
use kube::{ResourceExt as _, api::DynamicObject};

pub use self::{
    misplaced::misplaced_annotations,
    operator::{OperatorDeployment, create_namespaces, how_to_install},
    problem::SetupProblem,
    pull_secrets::RoleBinding,
};
use super::{helm::k3s, snapshot::Snapshot};

/// What a listed namespace lacks once it has been deleted and created again.
pub const LACKS_WRITE_BINDING: &str = "lacks the RoleBinding with which the operator changes \
    workloads there, as after a namespace was deleted and created again";

/// Returns the operator that follows a target, if the user may read its Deployment and that shows
/// the chart's values.
pub fn operator_of(snapshot: &Snapshot) -> Option<OperatorDeployment> {
    OperatorDeployment::find(snapshot.operator_deployments.items(), snapshot.status()?)
}

/// Returns the problems of one target.
pub fn find_problems(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Vec<SetupProblem> {
    let (Some(object), Some(status)) = (snapshot.workload(), snapshot.status()) else {
        return Vec::new();
    };
    let operator = operator_of(snapshot);
    let operator = operator.as_ref();

    let problems = [
        check_k3s(snapshot, prefix),
        misplaced_annotations(object, prefix),
        operator.and_then(|operator| check_permission(snapshot, operator)),
        check_migrations_enabled(object, operator, prefix),
        pull_secrets::find_problem(object, status, operator),
    ];
    let mut problems: Vec<_> = problems.into_iter().flatten().collect();
    for problem in &mut problems {
        create_namespaces_first(&mut problem.fixes, snapshot);
    }
    problems
}

/// Puts what an upgrade of Belay's chart needs before the first such upgrade among the steps.
pub fn create_namespaces_first(steps: &mut Vec<Suggestion>, snapshot: &Snapshot) {
    if let Some(upgrade) = steps.iter().position(|step| matches!(step, Suggestion::Helm(_))) {
        steps.splice(upgrade..upgrade, create_namespaces(&snapshot.gone_namespaces));
    }
}

/// Finds a workload that Belay may update although k3s or RKE2 deploys it.
pub fn check_k3s(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Option<SetupProblem> {
    if !k3s::deploys(snapshot.helm_records.items()) {
        return None;
    }
    let live = snapshot.live(prefix)?;
    // After an update, the mode `observe` does not give the image back.
    let is_updated = live.annotation(prefix, AnnotationKey::Release).is_some();
    if live.is_in_observe_mode(prefix) && !is_updated {
        return None;
    }

    let leave = format!("kubectl release leave {} -n {}", snapshot.name, snapshot.namespace);
    let fixes = vec![Suggestion::Kubectl(leave), NextStep::Advice(k3s::AFTER_LEAVING).into()];
    Some(SetupProblem::certain(k3s::DANGER.to_owned(), fixes))
}

fn check_permission(snapshot: &Snapshot, operator: &OperatorDeployment) -> Option<SetupProblem> {
    let message = if snapshot.lacks_write_binding {
        format!("its namespace {LACKS_WRITE_BINDING}")
    } else if snapshot.status().is_some_and(lacks_permission) {
        "the operator's last update lacked a permission that Belay's chart grants".to_owned()
    } else {
        return None;
    };
    Some(SetupProblem::certain(message, vec![operator.command_to_upgrade()]))
}

fn check_migrations_enabled(
    object: &DynamicObject,
    operator: Option<&OperatorDeployment>,
    prefix: &AnnotationPrefix,
) -> Option<SetupProblem> {
    let operator = operator?;
    let key = prefix.key(AnnotationKey::Before);
    if !object.annotations().contains_key(&key) || operator.values.migrations {
        return None;
    }

    let message = format!(
        "it has {key}, but Belay's value migrations.enabled is false, so no update can start"
    );
    let values = OwnValues::with("migrations.enabled", true);
    Some(SetupProblem::certain(message, operator.steps_to_set(&values)))
}
