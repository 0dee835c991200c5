//! Reads the operator's settings from its Deployment, and builds the commands that change them.

use belay_api::{
    AnnotationPrefix,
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

/// The annotation in which the chart shows its value `registry.pullSecretNamespaces`.
const PULL_SECRET_NAMESPACES: &str = "pull-secret-namespaces";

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

/// The operator's Deployment, whose arguments show the chart's values.
#[derive(Clone, Copy)]
pub struct OperatorDeployment<'d>(pub &'d Deployment);

impl<'d> OperatorDeployment<'d> {
    /// Finds the operator that has written a status.
    pub fn find(deployments: &'d [Deployment], status: &TargetStatus) -> Option<Self> {
        let OperatorName { namespace, name } = OperatorName::from_status(status)?;
        let deployment = deployments.iter().find(|deployment| {
            deployment.namespace().as_deref() == Some(namespace) && deployment.name_any() == name
        });
        deployment.map(Self)
    }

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

    pub fn service_account(self) -> Option<&'d str> {
        self.0.spec.template.spec.service_account_name.as_deref()
    }

    /// Whether it has credentials of its own for registries, or a cloud identity.
    pub fn has_own_login(self) -> bool {
        self.has_option("registry-credentials-file") || self.has_option("registry-identity")
    }

    /// Whether it watches only its own namespace.
    pub fn is_namespaced(self) -> bool {
        self.option_values("scope").contains(&"namespace")
    }

    /// Whether it would follow a workload in this namespace that has annotations with this prefix.
    pub fn follows(self, namespace: &str, prefix: &AnnotationPrefix) -> bool {
        let default = AnnotationPrefix::default().to_string();
        let own_prefix = self.option_values("annotation-prefix").first().copied();
        own_prefix.unwrap_or(&default) == prefix.to_string()
            && (!self.is_namespaced() || self.0.namespace().as_deref() == Some(namespace))
    }

    /// Returns the name and the key of the Secret that the chart's `registry.caSecret` names.
    pub fn authority_secret(self) -> Option<(&'d str, &'d str)> {
        let volumes = &self.0.spec.template.spec.volumes;
        let secret = &volumes.iter().find(|volume| volume["name"] == "registry-ca")?["secret"];
        secret["secretName"].as_str().zip(secret["items"][0]["key"].as_str())
    }

    /// Returns the command that upgrades the chart with the values that it has.
    pub fn command_to_upgrade(self) -> Suggestion {
        let namespace = self.0.namespace().unwrap_or_default();
        Suggestion::Helm(upgrade_command(self.helm_release(), &namespace))
    }

    /// Returns the command that upgrades the chart with Belay's values file.
    pub fn command_to_apply_file(self) -> String {
        upgrade_command_with_file(self.helm_release(), &self.0.namespace().unwrap_or_default())
    }

    /// Returns the steps that change these values of the chart.
    pub fn steps_to_set(self, values: &OwnValues) -> Vec<Suggestion> {
        let upgrade = Suggestion::Helm(self.command_to_apply_file());
        vec![Suggestion::Warning(values.how_to_merge()), upgrade]
    }

    fn helm_release(self) -> &'d str {
        self.0.labels().get("app.kubernetes.io/instance").map_or("belay", String::as_str)
    }

    /// Adds the values with which it may read the pull secrets of a namespace. Returns `false` if
    /// they are unknown, because its chart is too old to show its list.
    pub fn allow_pull_secrets(self, namespace: &str, values: &mut OwnValues) -> bool {
        let listed = self.0.annotations().get(PULL_SECRET_NAMESPACES);
        if listed.is_none() {
            if self.has_option("read-pull-secrets") {
                return false;
            }
            values.set("registry.readPullSecrets", true);
        }

        // With `scope: namespace`, the chart's own Role grants this.
        if !self.is_namespaced() {
            let mut names: Vec<_> = listed.iter().flat_map(|list| list.split(',')).collect();
            names.retain(|name| !name.is_empty() && *name != namespace);
            names.push(namespace);
            values.set("registry.pullSecretNamespaces", names);
        }
        true
    }

    /// Returns the chart's `writeNamespaces`, or `None` if it has no such list.
    pub fn write_namespaces(self) -> Option<Vec<&'d str>> {
        // An empty list has one empty value.
        let mut listed = self.option_values("write-namespaces");
        if listed.is_empty() {
            return None;
        }
        listed.retain(|name| !name.is_empty());
        Some(listed)
    }

    /// Returns the ClusterRole that the chart binds in each of those namespaces.
    pub fn write_role(self) -> String {
        format!("{}:{}:write", self.0.namespace().unwrap_or_default(), self.0.name_any())
    }

    /// Returns `writeNamespaces` with this namespace added, if there is a list that lacks it.
    pub fn write_namespaces_with(self, namespace: &str) -> Option<Vec<String>> {
        let listed = self.write_namespaces().filter(|listed| !listed.contains(&namespace))?;
        Some(listed.into_iter().chain([namespace]).map(str::to_owned).collect())
    }
}
