//! What the operator needs to ask an image's registry.

use std::path::PathBuf;

use belay_registry::AllowedHost;

/// What `outdated` has needed to ask the registry. The operator will need the same.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RegistryNeeds {
    /// The values of `--allow-host` that were used.
    pub hosts: Vec<AllowedHost>,
    /// The file of `--registry-ca-file`, if the system's authorities are not enough.
    pub authority: Option<PathBuf>,
    pub needs_login: bool,
    /// The pods' pull secrets, without those that are known to have no login for the image.
    pub pull_secrets: Vec<String>,
    /// Whether the registry has answered. If not, it may need more.
    pub is_complete: bool,
}
