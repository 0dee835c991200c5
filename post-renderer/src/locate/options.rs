//! What belay's own options say.

use std::path::PathBuf;

use crate::{helm::Secret, locate::Sourced};

/// The options that name a place, each with its spelling or that of its variable; `None`: not given.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// `--namespace`
    pub namespace: Option<Sourced<String>>,
    /// `--release`
    pub release: Option<Sourced<String>>,
    /// `--kube-context`; empty: the current one is meant.
    pub kube_context: Option<Sourced<String>>,
    /// `--kubeconfig`, absolute
    pub kubeconfig: Option<Sourced<PathBuf>>,
    /// `--kube-apiserver`
    pub kube_apiserver: Option<Sourced<String>>,
    /// `--kube-token`
    pub kube_token: Option<Sourced<Secret>>,
    /// `--kube-ca-file`, absolute
    pub kube_ca_file: Option<Sourced<PathBuf>>,
    /// `--kube-as-user`
    pub kube_as_user: Option<Sourced<String>>,
    /// `--kube-as-group`
    pub kube_as_groups: Option<Sourced<Vec<String>>>,
    /// `--kube-tls-server-name`
    pub kube_tls_server_name: Option<Sourced<String>>,
    /// `--kube-insecure-skip-tls-verify`
    pub kube_insecure_skip_tls_verify: bool,
}
