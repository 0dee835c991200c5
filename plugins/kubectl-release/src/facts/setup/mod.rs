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

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use kube::{ResourceExt as _, api::DynamicObject};

use self::operator::OperatorName;
pub use self::{
    misplaced::misplaced_annotations,
    operator::{OperatorDeployment, install_command},
    problem::SetupProblem,
    pull_secrets::RoleBinding,
};
use crate::read::Snapshot;

/// Returns the operator that follows a target, if the user may read its Deployment.
pub fn operator_of(snapshot: &Snapshot) -> Option<OperatorDeployment<'_>> {
    let OperatorName { namespace, name } = OperatorName::from_status(snapshot.status()?)?;
    let deployment = snapshot.operator_deployments.items().iter().find(|deployment| {
        deployment.namespace().as_deref() == Some(namespace) && deployment.name_any() == name
    });
    deployment.map(OperatorDeployment)
}

/// Returns the problems of one target.
pub fn find_problems(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Vec<SetupProblem> {
    let (Some(object), Some(status)) = (snapshot.workload(), snapshot.status()) else {
        return Vec::new();
    };
    let operator = operator_of(snapshot);

    let problems = [
        misplaced_annotations(object, prefix),
        check_migrations_enabled(object, operator, prefix),
        pull_secrets::find_problem(object, status, operator),
    ];
    problems.into_iter().flatten().collect()
}

fn check_migrations_enabled(
    object: &DynamicObject,
    operator: Option<OperatorDeployment<'_>>,
    prefix: &AnnotationPrefix,
) -> Option<SetupProblem> {
    let operator = operator?;
    let key = prefix.key(AnnotationKey::Before);
    if !object.annotations().contains_key(&key) || operator.has_option("migrations") {
        return None;
    }

    let message = format!(
        "it has {key}, but Belay's value migrations.enabled is false, so no update can start"
    );
    Some(SetupProblem::certain(message, vec![operator.command_to_enable("migrations.enabled")]))
}
