//! The flags that select a cluster, a namespace and a user.

use std::path::PathBuf;

use clap::{Args, builder::BoolishValueParser};

use super::Secret;

/// Helm's connection flags. Helm's environment variables and belay's options have the same
/// settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[group(skip)]
pub struct KubeFlags {
    /// The namespace for documents that do not set one
    #[arg(short, long, value_name = "NS", env = "BELAY_NAMESPACE")]
    pub namespace: Option<String>,

    /// The kubeconfig context. An empty value selects the current one
    #[arg(long, value_name = "C", env = "BELAY_KUBE_CONTEXT")]
    pub kube_context: Option<String>,

    /// The kubeconfig file
    #[arg(long, value_name = "F", env = "BELAY_KUBECONFIG")]
    pub kubeconfig: Option<PathBuf>,

    /// The API server's URL
    #[arg(long, value_name = "URL", env = "BELAY_KUBE_APISERVER")]
    pub kube_apiserver: Option<String>,

    /// A bearer token
    #[arg(long, value_name = "T", env = "BELAY_KUBE_TOKEN", hide_env_values = true)]
    pub kube_token: Option<Secret>,

    /// The file with the API server's CA certificate
    #[arg(long, value_name = "F", env = "BELAY_KUBE_CA_FILE")]
    pub kube_ca_file: Option<PathBuf>,

    /// The user to impersonate
    #[arg(long, value_name = "U", env = "BELAY_KUBE_AS_USER")]
    pub kube_as_user: Option<String>,

    /// A group to impersonate; repeatable
    #[arg(long, value_name = "G", env = "BELAY_KUBE_AS_GROUP", value_delimiter = ',')]
    pub kube_as_group: Vec<String>,

    /// The name to verify in the API server's certificate
    #[arg(long, value_name = "N", env = "BELAY_KUBE_TLS_SERVER_NAME")]
    pub kube_tls_server_name: Option<String>,

    /// Do not verify the API server's certificate
    #[arg(
        long,
        env = "BELAY_KUBE_INSECURE_SKIP_TLS_VERIFY",
        value_parser = BoolishValueParser::new()
    )]
    pub kube_insecure_skip_tls_verify: bool,
}
