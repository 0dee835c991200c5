//! The validated configuration of `run`, with all defaults filled in.

mod allow;
mod argo;
mod error;
mod forge;
mod notifications;
mod proxy;
mod registry;

use std::{net::SocketAddr, path::PathBuf};

use belay_adapters::{argocd::ArgoCd, notify, registry::HostPolicy};
use belay_engine::{
    notification::GithubSite,
    settings::{Settings, Windows},
};

pub use self::{
    allow::{Allow, CredentialRule, RegistryRule, RepoRule},
    argo::AnalysisConfig,
    error::ConfigError,
    forge::ForgeConfig,
    registry::RegistryConfig,
};
use crate::{
    admin::Access,
    cli::{Run, ScopeKind},
};

#[derive(Debug, Clone)]
pub struct Config {
    pub scope: Scope,
    /// The operator's own namespace.
    pub namespace: String,
    /// The name of its Lease, in that namespace.
    pub lease_name: String,
    /// The settings that decisions depend on.
    pub engine: Settings,
    pub forge: ForgeConfig,
    pub registry: RegistryConfig,
    /// The limits on what tenants can request.
    pub allow: Allow,
    /// `None` if analysis is off.
    pub analysis: Option<AnalysisConfig>,
    /// The server for the driver `argocd`.
    pub argocd: Option<ArgoCd>,
    /// `None` without webhooks.
    pub notify: Option<notify::Settings>,
    /// Where health and metrics are served.
    pub health_bind: SocketAddr,
    /// Where the debug pages are served.
    pub admin_bind: SocketAddr,
    /// The file with the token for the debug pages.
    pub admin_token_file: Option<PathBuf>,
    /// The webhook's listen address, and the file with its secrets.
    pub webhook: Option<(SocketAddr, PathBuf)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    Cluster,
    Namespace(String),
}

impl Scope {
    /// Returns the namespace, if the scope is a single one.
    pub fn namespace(&self) -> Option<&str> {
        match self {
            Self::Cluster => None,
            Self::Namespace(name) => Some(name),
        }
    }
}

/// How long a source may fail before its targets stall: five poll intervals, but at least 30
/// seconds, so that the first lists after a start have time to finish.
fn lasting_failure(poll_interval: belay_api::Duration) -> belay_api::Duration {
    belay_api::Duration::from_secs(poll_interval.as_secs().saturating_mul(5).max(30))
}

impl Config {
    /// Builds the configuration, and checks that the options are consistent.
    pub fn of(run: &Run) -> Result<Self, ConfigError> {
        let scope = match run.scope {
            ScopeKind::Cluster => Scope::Cluster,
            ScopeKind::Namespace => Scope::Namespace(run.namespace.clone()),
        };

        if run.migrate_from_field_manager.as_ref() == Some(&run.field_manager) {
            return Err(ConfigError::MigratesFromItself { manager: run.field_manager.clone() });
        }
        let is_open = !run.admin_bind.ip().is_loopback();
        if is_open && run.admin_token_file.is_none() {
            return Err(ConfigError::OpenAdmin { bind: run.admin_bind });
        }
        if run.admin_bind == run.health_bind && run.admin_bind.port() != 0 {
            return Err(ConfigError::SameBind { bind: run.admin_bind });
        }

        let hosts = HostPolicy::new(run.allow_host.iter().cloned());
        let proxy = proxy::proxy(run)?;
        let forge = ForgeConfig {
            proxy: proxy.clone(),
            ..ForgeConfig::of(&run.github, run.poll_interval, &hosts)?
        };

        let mut allow = Allow::new(
            matches!(scope, Scope::Cluster) && !forge.credential.is_anonymous(),
            run.allow_repo.clone(),
            run.allow_registry.clone(),
        )
        .with_deployments(run.allow_deployment.clone());
        if scope == Scope::Cluster || !run.registry_credentials_for.is_empty() {
            allow = allow.with_credentials_for(run.registry_credentials_for.clone());
        }

        let defaults = Windows::default();
        let windows = Windows {
            fast_failure: run.demo_fail_after.unwrap_or(defaults.fast_failure),
            reassert: run.demo_repair_after.unwrap_or(defaults.reassert),
            source: lasting_failure(run.poll_interval),
            ..defaults
        };
        let engine = Settings {
            prefix: run.annotation_prefix.clone(),
            instance: format!("{}/{}", run.namespace, run.lease_name),
            field_manager: run.field_manager.clone(),
            migrate_from: run.migrate_from_field_manager.clone(),
            scaled_objects: true,
            pause_marks: run.migrate_pause_mark.clone(),
            windows,
            image_check_skip: run.allow_image_check_skip,
            migrations: run.migrations,
            kinds: run.kinds.iter().copied().collect(),
            delete_stuck_pods: run.delete_stuck_pods,
            revert_window: run.revert_window,
            max_concurrent_rollouts: run.max_concurrent_rollouts,
            ..Settings::default()
        };

        let notify = notify::Settings {
            subscriptions: notifications::subscriptions(run)?,
            cluster: run.notify_cluster_name.clone(),
            github: GithubSite::of_api(run.github.github_url.as_str()),
            ca: forge::certificates("--notify-ca-file", run.notify_ca_file.as_deref())?,
            proxy: proxy.clone(),
            ..notify::Settings::new(run.notify_dir.clone(), hosts.clone())
        };
        Ok(Self {
            scope,
            namespace: run.namespace.clone(),
            lease_name: run.lease_name.clone(),
            engine,
            forge,
            analysis: run
                .analysis
                .then(|| AnalysisConfig { instance_id: run.analysis_instance_id.clone() }),
            argocd: argo::argocd(run, &hosts, proxy.as_ref())?,
            notify: (!notify.folders.is_empty()).then_some(notify),
            registry: RegistryConfig::of(run, proxy)?,
            allow,
            webhook: run.webhook_secret_file.clone().map(|file| (run.webhook_bind, file)),
            health_bind: run.health_bind,
            admin_bind: run.admin_bind,
            admin_token_file: run.admin_token_file.clone(),
        })
    }

    /// Returns the access rule for the debug pages.
    pub fn admin_access(&self) -> Access {
        match &self.admin_token_file {
            Some(file) => Access::Token(file.clone()),
            None => Access::Loopback,
        }
    }
}

#[cfg(test)]
mod tests;
