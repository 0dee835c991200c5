//! Reads the operator's settings from its Deployment, and builds the commands that change them.

use belay_api::{shell::ClusterFlags, target::TargetStatus};
use belay_engine::advice::Suggestion;
use kube::ResourceExt as _;

use crate::read::slim::Deployment;

/// The chart's reference in commands. No cluster records where a chart came from, so it is the
/// variable that the guide uses.
const CHART: &str = r#""${CHART:?set it to the chart of Belay}""#;

/// Returns the command that installs Belay.
pub fn install_command(flags: &ClusterFlags) -> String {
    flags.helm(format!("install belay {CHART} -n belay-system --create-namespace"))
}

/// The namespace and name of the operator's Lease, which are also those of its Deployment.
#[derive(Clone, Copy)]
pub(super) struct OperatorName<'s> {
    pub namespace: &'s str,
    pub name: &'s str,
}

impl<'s> OperatorName<'s> {
    /// Returns the operator that a status names, if it names one.
    pub(super) fn from_status(status: &'s TargetStatus) -> Option<Self> {
        let (namespace, name) = status.instance.as_deref()?.split_once('/')?;
        Some(Self { namespace, name })
    }
}

/// The operator's Deployment, whose arguments show the chart's values.
#[derive(Clone, Copy)]
pub struct OperatorDeployment<'d>(pub &'d Deployment);

impl<'d> OperatorDeployment<'d> {
    /// Returns the values of an option, such as `allow-host`, from the arguments and from the
    /// environment. A flag without a value counts as `true`.
    pub fn option_values(self, option: &str) -> Vec<&'d str> {
        let containers = &self.0.spec.template.spec.containers;
        let Some(container) = containers.first() else { return Vec::new() };
        let flag = format!("--{option}");
        let variable = format!("BELAY_{}", option.to_uppercase().replace('-', "_"));

        let args = container.args.iter().flatten();
        let args = args.map(|arg| arg.split_once('=').unwrap_or((arg, "true")));
        let env = container.env.iter().flatten();
        let env = env.filter_map(|entry| Some((entry.name.as_str(), entry.value.as_deref()?)));

        let settings = args.chain(env).filter(|(name, _)| *name == flag || *name == variable);
        settings.flat_map(|(_, value)| value.split(',')).collect()
    }

    /// Whether an option has any value other than `false`.
    pub fn has_option(self, option: &str) -> bool {
        self.option_values(option).iter().any(|value| *value != "false")
    }

    pub(super) fn service_account(self) -> Option<&'d str> {
        self.0.spec.template.spec.service_account_name.as_deref()
    }

    /// Returns the command that turns a value of the chart on.
    pub(super) fn command_to_enable(self, value: &str) -> Suggestion {
        let release =
            self.0.labels().get("app.kubernetes.io/instance").map_or("belay", String::as_str);
        let namespace = self.0.namespace().unwrap_or_default();
        Suggestion::Helm(format!(
            "helm upgrade {release} {CHART} -n {namespace} --reset-then-reuse-values \
             --set {value}=true"
        ))
    }
}
