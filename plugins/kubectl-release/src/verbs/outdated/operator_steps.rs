//! The steps that give the operator what it lacks to follow a workload.
//!
//! Helm replaces a list as a whole. So there are commands only if the operator's settings could be
//! read, and each list in them repeats the entries that it has. Otherwise the step shows values.

use std::path::Path;

use belay_api::shell::{ClusterFlags, quote};
use belay_engine::{
    advice::{Placeholders, SAVE_VALUES},
    workload::WorkloadKind,
};
use belay_registry::AllowedHost;
use kube::ResourceExt as _;
use serde_json::json;

use super::steps::Step;
use crate::{
    facts::{
        outdated::{ImageUse, RegistryNeeds},
        setup::{OperatorDeployment, RoleBinding, create_namespaces},
    },
    read::operator_access::{AUTHORITY_SECRET, OperatorAccess},
};

/// What it means for others that the operator starts to read pull secrets.
const OTHER_NAMESPACES: &str = "From then on, updates of pods with a pull secret wait in every \
    namespace that does not allow the same.";

pub(super) struct OperatorSteps<'a> {
    pub used: &'a ImageUse,
    pub needs: &'a RegistryNeeds,
    pub flags: &'a ClusterFlags,
}

/// An upgrade of Belay's Helm release.
#[derive(Default)]
struct Changes {
    /// The commands that must come before it.
    before: Vec<String>,
    /// Each is `KEY=VALUE`.
    values: Vec<String>,
    after: Vec<String>,
    /// What the person should know. Each is a whole sentence.
    remarks: Vec<String>,
}

impl OperatorSteps<'_> {
    /// `access` is `None` if the operator's settings are unknown.
    pub(super) fn build(&self, access: Option<&OperatorAccess>) -> Vec<Step> {
        let operator = access.map(|access| OperatorDeployment(&access.deployment));
        let settings = match access {
            Some(access) => self.commands(access),
            None => self.values(),
        };
        [self.mirror(operator), settings, self.own_login(operator)].into_iter().flatten().collect()
    }

    /// The step for a registry that has its name only on the nodes and on this machine, as in kind.
    fn mirror(&self, operator: Option<OperatorDeployment<'_>>) -> Option<Step> {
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

    fn commands(&self, access: &OperatorAccess) -> Option<Step> {
        let operator = OperatorDeployment(&access.deployment);
        let mut changes = Changes::default();
        changes.values.extend(self.kinds(operator));
        changes.values.extend(operator.write_namespaces_with(&self.used.namespace));
        if !self.is_mirrored(operator) {
            changes.values.extend(self.allowed_hosts(operator));
            self.add_authority(access, &mut changes);
            self.add_pull_secrets(access, &mut changes);
        }

        let Changes { mut before, values, after, remarks } = changes;
        let mut sentences = vec!["Give the operator what it lacks for this workload.".to_owned()];
        sentences.extend(remarks);
        if !values.is_empty() {
            let placeholders =
                Placeholders { cluster: Some(self.flags), ..Placeholders::default() };
            let create = create_namespaces(&access.gone_namespaces);
            before.extend(create.filter_map(|step| placeholders.show(&step)));
            before.push(self.flags.helm(format!("{} --wait", operator.upgrade_with(&values))));
            sentences.push(format!("{SAVE_VALUES}."));
        }

        let lines = [before, after].concat();
        if lines.is_empty() { None } else { Some(Step::new(sentences.join(" "), lines)) }
    }

    /// The operator reads its authorities only when it starts, which a new Secret makes it do. That
    /// Secret also gets the authorities that it trusts already.
    fn add_authority(&self, access: &OperatorAccess, changes: &mut Changes) {
        let Some(name) = &access.new_authority_secret else { return };
        let Some(file) = self.needs.authority.as_deref().map(Path::to_string_lossy) else { return };
        let home = access.deployment.namespace().unwrap_or_default();
        changes.values.push(format!("registry.caSecret.name={name}"));

        let content = match OperatorDeployment(&access.deployment).authority_secret() {
            None => quote(&format!("--from-file=ca.crt={file}")).into_owned(),
            Some((present, key)) => {
                changes.values.push("registry.caSecret.key=ca.crt".to_owned());
                let template = format!(r#"{{{{index .data "{key}" | base64decode}}}}"#);
                let get = format!("get secret {present} -n {home} --template={}", quote(&template));
                let get = self.flags.kubectl(get);
                format!(r#"--from-literal=ca.crt="$({get} && echo && cat < {})""#, quote(&file))
            }
        };
        let create = format!("create secret generic {name} -n {home} {content}");
        changes.before.push(self.flags.kubectl(create));
    }

    fn add_pull_secrets(&self, access: &OperatorAccess, changes: &mut Changes) {
        let operator = OperatorDeployment(&access.deployment);
        let is_reading = operator.has_option("read-pull-secrets");
        let has_access = (is_reading && !access.lacks_binding) || self.has_login(operator);
        if self.needs.pull_secrets.is_empty() || has_access {
            return;
        }

        changes.remarks.push(self.describe_secrets());
        if !is_reading {
            changes.values.push("registry.readPullSecrets=true".to_owned());
        }
        if !is_reading && !operator.is_namespaced() {
            changes.remarks.push(OTHER_NAMESPACES.to_owned());
        }
        if access.lacks_binding {
            let binding = RoleBinding::for_operator(&self.used.namespace, operator);
            changes.after.push(self.flags.kubectl(binding.arguments));
        }
    }

    fn values(&self) -> Option<Step> {
        let RegistryNeeds { hosts, authority, pull_secrets, .. } = self.needs;
        let mut sentences = vec![
            "The operator needs these in Belay's values, belay.yaml. Add them, or ask its \
             administrator to, and keep the entries that the lists already have."
                .to_owned(),
        ];

        let mut lines = Vec::new();
        if self.used.kind != WorkloadKind::Deployment {
            lines.push(format!("kinds: [Deployment, {}]", self.used.kind.as_str()));
        }
        if !hosts.is_empty() {
            let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
            lines.push(format!("allowHosts: {}", json!(hosts)));
        }
        if authority.is_some() || !pull_secrets.is_empty() {
            lines.push("registry:".to_owned());
        }
        if let Some(file) = authority {
            lines.push(format!("  caSecret: {{name: {AUTHORITY_SECRET}}}"));
            sentences.push(format!(
                "The Secret {AUTHORITY_SECRET} must be in Belay's namespace, and have the \
                 certificates of {} under the key ca.crt.",
                file.display()
            ));
        }
        if !pull_secrets.is_empty() {
            lines.push(format!("  pullSecretNamespaces: {}", json!([self.used.namespace])));
            sentences.extend([self.describe_secrets(), OTHER_NAMESPACES.to_owned()]);
        }
        if lines.is_empty() { None } else { Some(Step::new(sentences.join(" "), lines)) }
    }

    /// The step for pods that pull with their node's credentials. No command can know those.
    fn own_login(&self, operator: Option<OperatorDeployment<'_>>) -> Option<Step> {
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

    fn describe_secrets(&self) -> String {
        format!(
            "The operator may then read every Secret in the namespace {} whose name it knows. For \
             this workload, it uses the pull secret {}.",
            self.used.namespace,
            self.needs.pull_secrets.join(" and ")
        )
    }

    /// The value `kinds`, if it lacks the workload's.
    fn kinds(&self, operator: OperatorDeployment<'_>) -> Option<String> {
        let kind = self.used.kind.as_str();
        let mut kinds = operator.option_values("kinds");
        if kinds.is_empty() {
            kinds.push(WorkloadKind::Deployment.as_str());
        }
        if kinds.contains(&kind) {
            return None;
        }
        Some(format!("kinds={{{},{kind}}}", kinds.join(",")))
    }

    /// The value `allowHosts`, if it lacks a host.
    fn allowed_hosts(&self, operator: OperatorDeployment<'_>) -> Option<String> {
        let present = operator.option_values("allow-host");
        let allowed: Vec<AllowedHost> =
            present.iter().filter_map(|host| host.parse().ok()).collect();
        let missing = self.needs.hosts.iter().filter(|host| !allowed.contains(host));
        let missing: Vec<_> = missing.map(ToString::to_string).collect();
        if missing.is_empty() {
            return None;
        }

        let all: Vec<_> = present.into_iter().chain(missing.iter().map(String::as_str)).collect();
        Some(format!("allowHosts={{{}}}", all.join(",")))
    }

    fn registry(&self) -> &str {
        self.used.question.as_ref().map_or("", |question| question.image.repository().host())
    }

    /// Whether the operator asks a mirror in place of the registry, and so needs nothing for that.
    fn is_mirrored(&self, operator: OperatorDeployment<'_>) -> bool {
        let mirrors = operator.option_values("registry-mirror");
        mirrors.iter().any(|mirror| mirror.split('=').next() == Some(self.registry()))
    }

    /// Whether the operator has a login of its own that it may use here.
    fn has_login(&self, operator: OperatorDeployment<'_>) -> bool {
        let rules = operator.option_values("registry-credentials-for");
        let is_shared =
            rules.iter().filter_map(|rule| rule.split_once('=')).any(|(names, images)| {
                let may_be_here = names == self.used.namespace || names.contains(['*', '?']);
                may_be_here && images.split('/').next() == Some(self.registry())
            });
        operator.has_own_login() && (is_shared || (rules.is_empty() && operator.is_namespaced()))
    }
}
