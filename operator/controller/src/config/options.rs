//! The part of the configuration that the running operator uses, and the engine never sees.

use std::time::Duration;

use belay_adapters::{argocd::ArgoCd, egress::Proxy, notify, registry::HostPolicy};

use super::{AllowRules, AnalysisConfig, ConfigError, RegistryConfig, argo, notifications};
use crate::cli::{Run, ScopeKind};

/// The Lease duration: how long a standby waits for a leader that is gone.
const LEASE_DURATION: Duration = Duration::from_secs(15);
/// Another installation counts as gone once its Lease has not been renewed for this long. That is
/// longer than it needs to recover from the loss of a node.
const TAKEOVER_DELAY: Duration = Duration::from_mins(5);
/// How many reconciles may run at a time. Each has at most one request to the API server open.
const MAX_RECONCILES: usize = 16;

/// Configuration that decisions do not depend on.
#[derive(Debug, Clone)]
pub struct OperatorOptions {
    /// The only namespace to follow, or `None` for all.
    pub namespace: Option<String>,
    pub registry: RegistryConfig,
    /// The repositories and registries that tenants may use.
    pub allow: AllowRules,
    /// The configuration of Argo Rollouts, or `None` if analysis is off.
    pub analysis: Option<AnalysisConfig>,
    /// The server of the driver `argocd`.
    pub argocd: Option<ArgoCd>,
    /// Where notifications are sent, or `None` if no webhook is configured.
    pub notify: Option<notify::NotifierSettings>,
    /// The Lease's holder identity: the name of the pod.
    pub lease_holder: String,
    pub lease_duration: Duration,
    /// How long another installation's Lease must go unrenewed before this one takes its targets
    /// over.
    pub takeover_delay: Duration,
    /// How many reconciles may run at a time.
    pub concurrency: usize,
}

impl OperatorOptions {
    pub(super) fn from_arguments(
        run: &Run,
        hosts: &HostPolicy,
        proxy: Option<Proxy>,
    ) -> Result<Self, ConfigError> {
        let namespace = match run.scope {
            ScopeKind::Cluster => None,
            ScopeKind::Namespace => Some(run.namespace.clone()),
        };
        let analysis = if run.analysis {
            Some(AnalysisConfig { instance_id: run.analysis_instance_id.clone() })
        } else {
            None
        };

        Ok(Self {
            namespace,
            allow: build_allow_rules(run),
            analysis,
            notify: notifications::build_settings(run, hosts, proxy.as_ref())?,
            argocd: argo::build_argocd_client(run, hosts, proxy.as_ref())?,
            registry: RegistryConfig::from_arguments(run, proxy)?,
            // In a pod, the host name is the pod's name.
            lease_holder: std::env::var("HOSTNAME").unwrap_or_else(|_| "belay-operator".to_owned()),
            lease_duration: LEASE_DURATION,
            takeover_delay: TAKEOVER_DELAY,
            concurrency: MAX_RECONCILES,
        })
    }
}

/// Builds the limits on tenants. An operator for the whole cluster serves several teams, so none of
/// them may use its credentials without a rule.
fn build_allow_rules(run: &Run) -> AllowRules {
    let is_shared = run.scope == ScopeKind::Cluster;
    let allow = AllowRules::new(is_shared, run.allow_repo.clone(), run.allow_registry.clone())
        .with_deployments(run.allow_deployment.clone());

    // An empty list of rules lets nobody use the operator's registry credentials, while no list
    // lets everybody. So an operator for one namespace gets a list only if it has rules.
    if is_shared || !run.registry_credentials_for.is_empty() {
        return allow.with_credentials_for(run.registry_credentials_for.clone());
    }
    allow
}
