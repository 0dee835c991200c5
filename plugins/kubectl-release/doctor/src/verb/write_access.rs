//! Checks where the operator may change workloads.

use belay_plugin_core::{
    Cluster,
    facts::setup::{LACKS_WRITE_BINDING, OperatorDeployment, SetupProblem, create_namespaces},
};
use futures::future::join_all;

use crate::facts::{Check, Finding, Level, NO_OBJECT};

/// `gone` are the listed namespaces that do not exist. RoleBindings are checked only in `scope`,
/// so that one team's `doctor` does not fail for another team's namespace.
pub(super) async fn check(
    cluster: &Cluster,
    operator: &OperatorDeployment,
    gone: &[String],
    scope: Option<&str>,
) -> Vec<Finding> {
    let summary = format!("the operator may change workloads {}", describe_places(operator));
    let mut findings = vec![Finding::new(Check::WriteAccess, Level::Ok, NO_OBJECT, summary)];

    let report = |level, message| {
        let fixes = create_namespaces(gone).chain([operator.command_to_upgrade()]).collect();
        let problem = SetupProblem::certain(message, fixes);
        let object = NO_OBJECT.to_owned();
        let finding =
            Finding::from_setup_problem(Check::WriteAccess, object, problem, &cluster.flags);
        Finding { level, ..finding }
    };
    if !gone.is_empty() {
        let message = format!(
            "every upgrade of Belay fails while these namespaces of writeNamespaces are gone: {}",
            gone.join(", ")
        );
        findings.push(report(Level::Warning, message));
    }

    let mut namespaces = operator.listed_namespaces().to_vec();
    namespaces.retain(|name| scope.is_none_or(|scope| scope == name));
    namespaces.retain(|name| !gone.contains(name));
    let role = operator.write_role();
    let answers = join_all(namespaces.iter().map(|name| cluster.has_binding(name, &role))).await;
    for (name, answer) in namespaces.iter().zip(answers) {
        match answer {
            Ok(true) => {}
            Ok(false) => {
                let message = format!("the namespace {name} {LACKS_WRITE_BINDING}");
                findings.push(report(Level::Error, message));
            }
            Err(error) => {
                let what = format!("the operator's RoleBinding in {name}");
                findings.push(Finding::unread(Check::WriteAccess, &what, &error.into()));
            }
        }
    }
    findings
}

fn describe_places(operator: &OperatorDeployment) -> String {
    match operator.values.write_namespaces.as_deref() {
        Some([]) => "nowhere, because writeNamespaces is empty".to_owned(),
        Some(listed) => format!("only in writeNamespaces: {}", listed.join(", ")),
        None if operator.values.is_namespaced => "only in its own namespace".to_owned(),
        None => "in all namespaces".to_owned(),
    }
}
