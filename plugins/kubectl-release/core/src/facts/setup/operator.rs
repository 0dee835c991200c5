//! Reads the chart's values from the operator's Deployment, and builds the commands that change
//! them.

use belay_api::{
    AnnotationPrefix,
    chart_values::{self, ChartValues},
    shell::{ClusterFlags, quote},
    target::TargetStatus,
};
use belay_engine::advice::{
    CHART, OwnValues, Suggestion, upgrade_command, upgrade_command_with_file,
};
use kube::ResourceExt as _;

use crate::facts::snapshot::slim::Deployment;

/// The namespace in which the manual installs Belay.
pub const HOME: &str = "belay-system";

/// Says how the manual installs Belay.
pub fn how_to_install(flags: &ClusterFlags) -> String {
    format!("install Belay as its README shows: {}", flags.helm(install_arguments()))
}

/// Helm's arguments for the installation of the manual.
pub fn install_arguments() -> String {
    format!("upgrade --install belay {CHART} -n {HOME} --create-namespace --wait")
}

/// Returns the commands that create these namespaces. An upgrade of the chart fails while one in
/// `writeNamespaces` is gone, and to shorten that list is not Belay's decision.
pub fn create_namespaces(gone: &[String]) -> impl Iterator<Item = Suggestion> {
    gone.iter().map(|name| Suggestion::Kubectl(format!("kubectl create namespace {}", quote(name))))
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

/// The operator's Deployment, with the values of the chart that has installed it.
pub struct OperatorDeployment {
    pub namespace: String,
    pub name: String,
    pub values: ChartValues,
    pub(super) service_account: Option<String>,
    helm_release: String,
}

impl OperatorDeployment {
    /// Returns `None` if the values are unknown, because the Deployment does not show them.
    pub fn new(deployment: &Deployment) -> Option<Self> {
        let helm_release = deployment.labels().get("app.kubernetes.io/instance");
        Some(Self {
            namespace: deployment.namespace().unwrap_or_default(),
            name: deployment.name_any(),
            values: ChartValues::parse(deployment.annotations().get(chart_values::ANNOTATION)?)?,
            service_account: deployment.spec.template.spec.service_account_name.clone(),
            helm_release: helm_release.map_or("belay", String::as_str).to_owned(),
        })
    }

    /// Finds the operator that has written a status.
    pub fn find(deployments: &[Deployment], status: &TargetStatus) -> Option<Self> {
        let OperatorName { namespace, name } = OperatorName::from_status(status)?;
        let deployment = deployments.iter().find(|deployment| {
            deployment.namespace().as_deref() == Some(namespace) && deployment.name_any() == name
        });
        Self::new(deployment?)
    }

    /// Whether it would follow a workload in this namespace that has annotations with this prefix.
    pub fn follows(&self, namespace: &str, prefix: &AnnotationPrefix) -> bool {
        self.values.annotation_prefix == *prefix
            && (!self.values.is_namespaced || self.namespace == namespace)
    }

    /// Returns the command that upgrades the chart with the values that it has.
    pub fn command_to_upgrade(&self) -> Suggestion {
        Suggestion::Helm(upgrade_command(&self.helm_release, &self.namespace))
    }

    /// Returns the command that upgrades the chart with Belay's values file.
    pub fn command_to_apply_file(&self) -> String {
        upgrade_command_with_file(&self.helm_release, &self.namespace)
    }

    /// Returns the steps that change these values of the chart.
    pub fn steps_to_set(&self, values: &OwnValues) -> Vec<Suggestion> {
        let upgrade = Suggestion::Helm(self.command_to_apply_file());
        vec![Suggestion::Warning(values.how_to_merge()), upgrade]
    }

    /// Adds the values with which it may read the pull secrets of a namespace. Returns `false` if
    /// no value would help, because it reads pull secrets already and has no list of namespaces.
    pub fn allow_pull_secrets(&self, namespace: &str, values: &mut OwnValues) -> bool {
        let listed = &self.values.registry.pull_secret_namespaces;
        if listed.is_none() {
            if self.values.registry.read_pull_secrets {
                return false;
            }
            values.set("registry.readPullSecrets", true);
        }

        // With `scope: namespace`, the chart's own Role grants this.
        if !self.values.is_namespaced {
            let mut names: Vec<_> = listed.iter().flatten().map(String::as_str).collect();
            names.retain(|name| *name != namespace);
            names.push(namespace);
            values.set("registry.pullSecretNamespaces", names);
        }
        true
    }

    /// Returns the namespaces in `writeNamespaces`. There are none if it has no such list.
    pub fn listed_namespaces(&self) -> &[String] {
        self.values.write_namespaces.as_deref().unwrap_or_default()
    }

    /// Returns the ClusterRole that the chart binds in each of those namespaces.
    pub fn write_role(&self) -> String {
        format!("{}:{}:write", self.namespace, self.name)
    }

    /// Returns `writeNamespaces` with this namespace added, if there is a list that lacks it.
    pub fn write_namespaces_with(&self, namespace: &str) -> Option<Vec<String>> {
        let mut listed = self.values.write_namespaces.clone()?;
        if listed.iter().any(|name| name == namespace) {
            return None;
        }
        listed.push(namespace.to_owned());
        Some(listed)
    }
}
