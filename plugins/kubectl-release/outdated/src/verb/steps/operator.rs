//! The steps that give the operator what it lacks to follow a workload.
//!
//! Helm replaces a list as a whole. So there is a command only if the operator's settings could be
//! read, and each list in the values repeats the entries that it has.

use std::path::Path;

use belay_api::{
    AnnotationPrefix,
    chart_values::{CredentialsFor, SecretKey},
    shell::{ClusterFlags, quote},
};
use belay_engine::{
    advice::{OwnValues, Placeholders, VALUES_FILE},
    workload::WorkloadKind,
};
use belay_plugin_core::facts::setup::{
    OperatorDeployment, RoleBinding, create_namespaces,
    operator::{HOME, install_arguments},
};
use belay_registry::AllowedHost;

use super::step::{Step, name_all};
use crate::{
    facts::{ImageUse, RegistryNeeds},
    read::operator_access::{AUTHORITY_SECRET, OperatorAccess},
};

/// The cluster does not know where Belay's chart came from, so its commands use a variable.
const WITH_CHART: &str = "with the path or address of Belay's chart in the variable CHART";

/// What it means for others that the operator starts to read pull secrets.
const OTHER_NAMESPACES: &str = "From then on, updates of pods with a pull secret wait in every \
    namespace that does not allow the same.";

pub(super) struct OperatorSteps<'a> {
    pub used: &'a ImageUse,
    pub members: &'a [&'a ImageUse],
    pub needs: &'a RegistryNeeds,
    pub has_migration: bool,
    pub prefix: &'a AnnotationPrefix,
    pub flags: &'a ClusterFlags,
}

/// A change of Belay's Helm release.
#[derive(Default)]
struct Changes {
    values: OwnValues,
    /// What each of them allows, in whole sentences.
    effects: Vec<String>,
    /// The commands that must come before Helm runs.
    commands: Vec<String>,
}

impl OperatorSteps<'_> {
    /// `access` is `None` if the operator's settings are unknown.
    pub(super) fn build(&self, access: Option<&OperatorAccess>) -> Vec<Step> {
        let operator = access.and_then(OperatorAccess::operator);
        let changes = self.find_changes(access);
        let settings = match access {
            Some(access) => self.apply(changes, access),
            None => ask_for(changes),
        };
        [self.mirror(operator), settings, self.own_login(operator)].into_iter().flatten().collect()
    }

    /// The step for a registry that has its name only on the nodes and on this machine, as in kind.
    fn mirror(&self, operator: Option<&OperatorDeployment>) -> Option<Step> {
        let registry = self.registry();
        let is_local = registry.split(':').next() == Some("localhost");
        if !is_local || operator.is_some_and(|operator| self.is_mirrored(operator)) {
            return None;
        }

        let text = format!(
            "The operator's pod cannot reach {registry} by that name. In Belay's values, give \
             registry.mirrors the name that the registry has inside the cluster, and add that name \
             to allowHosts."
        );
        Some(Step::new(text, []))
    }

    fn find_changes(&self, access: Option<&OperatorAccess>) -> Changes {
        let operator = access.and_then(OperatorAccess::operator);
        let mut changes = Changes::default();
        if operator.is_none() && *self.prefix != AnnotationPrefix::default() {
            changes.values.set("annotationPrefix", self.prefix.to_string());
        }
        // A new installation follows every kind.
        let is_new_installation = access.is_some() && operator.is_none();
        if !is_new_installation {
            self.add_kinds(operator, &mut changes);
        }

        let namespace = &self.used.namespace;
        if let Some(list) = operator.and_then(|operator| operator.write_namespaces_with(namespace))
        {
            changes.values.set("writeNamespaces", list);
            let effect = format!("writeNamespaces lets it change the workloads of {namespace}.");
            changes.effects.push(effect);
        }
        if self.has_migration && !operator.is_some_and(|operator| operator.values.migrations) {
            changes.values.set("migrations.enabled", true);
            let effect = "migrations lets it create Jobs wherever it may change workloads.";
            changes.effects.push(effect.to_owned());
        }

        if !operator.is_some_and(|operator| self.is_mirrored(operator)) {
            self.add_hosts(operator, &mut changes);
            self.add_authority(access, &mut changes);
            self.add_pull_secrets(access, &mut changes);
        }
        changes
    }

    /// The step that installs or upgrades Belay's chart.
    fn apply(&self, changes: Changes, access: &OperatorAccess) -> Option<Step> {
        let Changes { values, effects, commands } = changes;
        if values.is_empty() {
            return match access.operator() {
                None => {
                    let install = self.flags.helm(install_arguments());
                    Some(Step::new(format!("Install Belay, {WITH_CHART}:"), [install]))
                }
                Some(_) if commands.is_empty() => None,
                Some(_) => {
                    Some(Step::new("Give the operator what it lacks:", commands).with_list(effects))
                }
            };
        }

        let (text, verb, helm) = match access.operator() {
            Some(operator) => (
                format!("Give the operator what it lacks. Merge these into {VALUES_FILE}:"),
                "upgrade",
                format!("{} --wait{}", operator.command_to_apply_file(), self.flags.for_helm()),
            ),
            None => (
                format!("Give the operator what it needs. Put these into {VALUES_FILE}:"),
                "install",
                self.flags.helm(format!("{} -f {VALUES_FILE}", install_arguments())),
            ),
        };
        let placeholders = Placeholders { cluster: Some(self.flags), ..Placeholders::default() };
        let namespaces = create_namespaces(&access.gone_namespaces);
        let namespaces = namespaces.filter_map(|step| placeholders.show(&step));

        let step = Step::new(text, values.lines()).with_list(effects);
        let commands = namespaces.chain(commands).chain([helm]);
        Some(step.then(format!("Then {verb} Belay, {WITH_CHART}:"), commands))
    }

    fn add_kinds(&self, operator: Option<&OperatorDeployment>, changes: &mut Changes) {
        let mut kinds = match operator {
            Some(operator) => operator.values.kinds.iter().map(String::as_str).collect(),
            None => vec![WorkloadKind::Deployment.as_str()],
        };

        let mut added = Vec::new();
        for kind in self.members.iter().map(|member| member.kind.as_str()) {
            if !kinds.contains(&kind) {
                kinds.push(kind);
                added.push(format!("{kind}s"));
            }
        }
        if added.is_empty() {
            return;
        }

        changes.values.set("kinds", kinds);
        changes.effects.push(format!(
            "kinds lets it read {}, and update those that have Belay's annotations.",
            name_all(added)
        ));
    }

    fn add_hosts(&self, operator: Option<&OperatorDeployment>, changes: &mut Changes) {
        let present =
            operator.map(|operator| operator.values.allow_hosts.as_slice()).unwrap_or_default();
        let allowed: Vec<AllowedHost> =
            present.iter().filter_map(|host| host.parse().ok()).collect();
        let missing = self.needs.hosts.iter().filter(|host| !allowed.contains(host));
        let missing: Vec<_> = missing.map(ToString::to_string).collect();
        if missing.is_empty() {
            return;
        }

        let all: Vec<_> = present.iter().chain(&missing).map(String::as_str).collect();
        changes.values.set("allowHosts", all);
        changes.effects.push(format!(
            "allowHosts lets it send requests and logins to {}, for the workloads of any namespace \
             that it follows.",
            name_all(missing)
        ));
    }

    /// The operator reads its authorities only when it starts, which a new Secret makes it do. That
    /// Secret also gets the authorities that it trusts already.
    fn add_authority(&self, access: Option<&OperatorAccess>, changes: &mut Changes) {
        let Some(file) = self.needs.authority.as_deref().map(Path::to_string_lossy) else { return };
        let effect =
            format!("caSecret makes it trust the certificates of {file} for any registry.");
        let Some(access) = access else {
            changes.values.set("registry.caSecret.name", AUTHORITY_SECRET);
            changes.effects.push(format!(
                "{effect} That Secret must be in Belay's namespace, and have them under the key \
                 ca.crt."
            ));
            return;
        };
        let Some(name) = &access.new_authority_secret else { return };
        changes.values.set("registry.caSecret.name", name.as_str());
        changes.effects.push(effect);

        let operator = access.operator();
        let home = operator.map_or(HOME, |operator| &operator.namespace);
        let trusted = operator.and_then(|operator| operator.values.registry.ca_secret.as_ref());
        let content = match trusted {
            None => quote(&format!("--from-file=ca.crt={file}")).into_owned(),
            Some(SecretKey { name: present, key }) => {
                changes.values.set("registry.caSecret.key", "ca.crt");
                let template = format!(r#"{{{{index .data "{key}" | base64decode}}}}"#);
                let get = format!("get secret {present} -n {home} --template={}", quote(&template));
                let get = self.flags.kubectl(get);
                format!(r#"--from-literal=ca.crt="$({get} && echo && cat < {})""#, quote(&file))
            }
        };
        let create = format!("create secret generic {name} -n {home} {content}");
        changes.commands.push(self.flags.kubectl(create));
    }

    fn add_pull_secrets(&self, access: Option<&OperatorAccess>, changes: &mut Changes) {
        let operator = access.and_then(OperatorAccess::operator);
        let is_reading =
            operator.is_some_and(|operator| operator.values.registry.read_pull_secrets);
        let has_binding = access.is_some_and(|access| !access.lacks_binding);
        let has_login = operator.is_some_and(|operator| self.has_login(operator));
        if self.needs.pull_secrets.is_empty() || (is_reading && has_binding) || has_login {
            return;
        }

        let namespace = self.used.namespace.as_str();
        let mut cause = "pullSecretNamespaces";
        match operator {
            None => changes.values.set("registry.pullSecretNamespaces", vec![namespace]),
            Some(operator) => {
                if !operator.allow_pull_secrets(namespace, &mut changes.values) {
                    let binding = RoleBinding::for_operator(namespace, operator);
                    changes.commands.push(self.flags.kubectl(binding.arguments));
                    cause = "The RoleBinding";
                } else if operator.values.is_namespaced {
                    cause = "readPullSecrets";
                }
            }
        }

        let mut effect = format!(
            "{cause} lets it read every Secret in the namespace {namespace} whose name it knows."
        );
        if !is_reading && !operator.is_some_and(|operator| operator.values.is_namespaced) {
            effect = format!("{effect} {OTHER_NAMESPACES}");
        }
        changes.effects.push(effect);
    }

    /// The step for pods that pull with their node's credentials. No command can know those.
    fn own_login(&self, operator: Option<&OperatorDeployment>) -> Option<Step> {
        let is_settled =
            operator.is_some_and(|operator| self.has_login(operator) || self.is_mirrored(operator));
        if !self.needs.needs_login || !self.needs.pull_secrets.is_empty() || is_settled {
            return None;
        }

        let text = format!(
            "The registry asks for a login, and the pods have no pull secret for it. So the \
             operator needs its own: set registry.credentials.secretName or registry.identity in \
             Belay's values, and add {}={} to registry.credentials.for.",
            self.used.namespace,
            self.registry()
        );
        Some(Step::new(text, []))
    }

    fn registry(&self) -> &str {
        self.used.question.as_ref().map_or("", |question| question.image.repository().host())
    }

    /// Whether the operator asks a mirror in place of the registry, and so needs nothing for that.
    fn is_mirrored(&self, operator: &OperatorDeployment) -> bool {
        operator.values.registry.mirrored.iter().any(|registry| registry == self.registry())
    }

    /// Whether the operator has a login of its own that it may use here.
    fn has_login(&self, operator: &OperatorDeployment) -> bool {
        let values = &operator.values;
        let rules = &values.registry.credentials_for;
        let is_shared = rules.iter().any(|CredentialsFor { namespace, registry }| {
            let may_be_here = *namespace == self.used.namespace || namespace.contains(['*', '?']);
            may_be_here && registry == self.registry()
        });
        values.registry.has_own_login && (is_shared || (rules.is_empty() && values.is_namespaced))
    }
}

/// The step for a person who cannot see the operator's settings.
fn ask_for(Changes { values, effects, .. }: Changes) -> Option<Step> {
    if values.is_empty() {
        return None;
    }

    let text = format!(
        "The operator needs these in Belay's values, {VALUES_FILE}. Add them, or ask its \
         administrator to, and keep the entries that the lists already have:"
    );
    Some(Step::new(text, values.lines()).with_list(effects))
}
