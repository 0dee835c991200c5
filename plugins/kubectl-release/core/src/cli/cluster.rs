//! kubectl's connection flags, under the same names. kubectl passes everything after the plugin's
//! name through unparsed.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use belay_api::shell::ClusterFlags;
use belay_connect::{duration, redact::without_user};
use clap::Args;

/// The help heading of these flags.
pub const HEADING: &str = "Cluster";

#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = HEADING)]
pub struct ClusterArgs {
    /// Path to the kubeconfig file
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// Kubeconfig cluster to use
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub cluster: Option<String>,
    /// Kubeconfig user to use
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub user: Option<String>,
    /// Namespace; default: the context's
    #[arg(short, long, global = true, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Address of the API server
    #[arg(short, long, global = true, value_name = "URL", hide_short_help = true)]
    pub server: Option<String>,
    /// Bearer token
    #[arg(
        long,
        global = true,
        value_name = "TOKEN",
        hide_short_help = true,
        hide_env_values = true
    )]
    pub token: Option<Redacted>,
    /// User name for basic authentication
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub username: Option<String>,
    /// Password for basic authentication
    #[arg(long, global = true, value_name = "PASSWORD", hide_short_help = true)]
    pub password: Option<Redacted>,
    /// Proxy for the API server: http, https or socks5
    #[arg(long, global = true, value_name = "URL", hide_short_help = true)]
    pub proxy_url: Option<String>,
    /// User to impersonate
    #[arg(long = "as", global = true, value_name = "NAME", hide_short_help = true)]
    pub as_user: Option<String>,
    /// UID to impersonate
    #[arg(long, global = true, value_name = "UID", hide_short_help = true)]
    pub as_uid: Option<String>,
    /// Group to impersonate; repeatable
    #[arg(long, global = true, value_name = "GROUP", hide_short_help = true)]
    pub as_group: Vec<String>,
    /// Extra user attribute to impersonate; repeatable
    #[arg(long, global = true, value_name = "KEY=VALUE", hide_short_help = true)]
    pub as_user_extra: Vec<String>,
    /// CA certificate file
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub certificate_authority: Option<PathBuf>,
    /// Client certificate file
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub client_certificate: Option<PathBuf>,
    /// Client key file
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub client_key: Option<PathBuf>,
    /// Server name to validate the server's certificate against
    #[arg(long, global = true, value_name = "NAME", hide_short_help = true)]
    pub tls_server_name: Option<String>,
    /// Do not check the server's certificate
    #[arg(
        long,
        global = true,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_name = "BOOL",
        hide_short_help = true
    )]
    pub insecure_skip_tls_verify: Option<bool>,
    /// Time limit for each request; 0 for none
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        default_value = "10s",
        value_parser = duration::parse
    )]
    pub request_timeout: Duration,
    /// Ignored; accepted for compatibility with kubectl
    #[arg(long, global = true, value_name = "DIR", hide = true)]
    pub cache_dir: Option<PathBuf>,
    /// Ignored; responses are never compressed
    #[arg(
        long,
        global = true,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_name = "BOOL",
        hide = true
    )]
    pub disable_compression: Option<bool>,
}

impl ClusterArgs {
    /// Returns the flags that a suggested command repeats, so that it reaches the same cluster as
    /// the same user. Credentials are not among them.
    pub fn flags_to_repeat(&self) -> ClusterFlags {
        let ca_file = self.certificate_authority.as_deref().map(Path::display);
        ClusterFlags::default()
            .with("kubeconfig", Some("kubeconfig"), self.kubeconfig.as_deref().map(Path::display))
            .with("context", Some("kube-context"), &self.context)
            .with("cluster", None, &self.cluster)
            .with("user", None, &self.user)
            .with("server", Some("kube-apiserver"), self.server.as_deref().map(without_user))
            .with("certificate-authority", Some("kube-ca-file"), ca_file)
            .with("as", Some("kube-as-user"), &self.as_user)
            .with("as-group", Some("kube-as-group"), &self.as_group)
    }
}

/// A token or password that is redacted in `Debug` output.
#[derive(Clone)]
pub struct Redacted(String);

impl Redacted {
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for Redacted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("[redacted]")
    }
}

impl std::str::FromStr for Redacted {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(text.to_owned()))
    }
}
