//! The values of Belay's chart that `kubectl release` needs for its advice.
//!
//! Helm replaces a list as a whole, so advice that adds an entry must repeat the others. Those name
//! hosts, namespaces and Secrets, which only the readers of the operator's Deployment may see. The
//! operator may not write its own Deployment, so the chart puts this record there, from
//! `templates/_chart-values.tpl`. The record is also there while no operator runs.

use serde::Deserialize;

use crate::AnnotationPrefix;

/// The annotation of the operator's Deployment that has the record. It has no prefix, because
/// annotations with Belay's prefix are the settings of a workload that Belay follows.
pub const ANNOTATION: &str = "chart-values";

/// No field has a default, because a value that is missing is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChartValues {
    pub annotation_prefix: AnnotationPrefix,
    /// Whether `scope` is `namespace`.
    pub is_namespaced: bool,
    /// The kinds of workload that are followed. A newer chart may name others than today's.
    pub kinds: Vec<String>,
    /// `None` stands for all namespaces.
    pub write_namespaces: Option<Vec<String>>,
    /// The value `migrateFrom.fieldManager`.
    pub migrate_from: Option<String>,
    pub migrations: bool,
    pub failure_logs: bool,
    pub allow_hosts: Vec<String>,
    pub has_proxy: bool,
    /// The names of the Secrets with the webhooks for notifications.
    pub notification_secrets: Vec<String>,
    pub registry: RegistryValues,
}

/// The values under `registry`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RegistryValues {
    /// Whether the operator reads pull secrets, be it by default or by `readPullSecrets`.
    pub read_pull_secrets: bool,
    /// `None` if the list has no effect, because of `scope` or `readPullSecrets: false`.
    pub pull_secret_namespaces: Option<Vec<String>>,
    /// Whether the operator has credentials of its own, or a cloud identity.
    pub has_own_login: bool,
    /// The entries of `credentials.for`.
    pub credentials_for: Vec<CredentialsFor>,
    /// The registries that have a mirror.
    pub mirrored: Vec<String>,
    pub ca_secret: Option<SecretKey>,
}

/// Who may use the operator's own login, and for which registry.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct CredentialsFor {
    /// It may contain `*` and `?`.
    pub namespace: String,
    /// The host and its port, without the entry's path.
    pub registry: String,
}

/// One key of a Secret in the operator's namespace.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct SecretKey {
    pub name: String,
    pub key: String,
}

impl ChartValues {
    /// Reads the annotation, and skips the fields that a newer chart has added.
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }
}
