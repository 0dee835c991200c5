//! Errors in the operator's configuration.

use std::{error::Error, net::SocketAddr, path::PathBuf};

use belay_connect::file::FileError;

/// Options contradict each other, or name files that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Argo CD's token would be sent without TLS.
    #[error("--argocd-url has no TLS: use https, or name it in --allow-host as http://HOST:PORT")]
    ArgoCdWithoutTls,

    #[error(
        "--proxy: expected http://HOST:PORT or https://HOST:PORT; a user and password belong in \
         --proxy-credentials-file"
    )]
    ProxyUrl,

    #[error("read --proxy-credentials-file: {0}")]
    UnreadableProxyLogin(std::io::Error),

    #[error("read --proxy-credentials-file: expected USER:PASSWORD")]
    MalformedProxyLogin,

    #[error(
        "--proxy: only named registries are asked through a proxy; name them with \
         --allow-registry"
    )]
    ProxyWithoutHosts,

    #[error(
        "--admin-bind {bind}: the debug pages would be open to everybody who reaches it; \
         use a loopback address, or give --admin-token-file"
    )]
    UnprotectedDebugPages { bind: SocketAddr },

    #[error("--admin-bind {bind}: --health-bind is the same; use another port")]
    SameListenAddress { bind: SocketAddr },

    #[error(
        "--migrate-from-field-manager {manager}: --field-manager is the same; \
         leave one of them out"
    )]
    MigratesFromItself { manager: String },

    /// GitHub's token would be sent without TLS.
    #[error(
        "--github-url {url}: it would be contacted without TLS; \
         use https, or name it with --allow-host http://HOST:PORT"
    )]
    GithubWithoutTls { url: String },

    #[error("--registry-mirror {registry}={second}: {first} is already its mirror; choose one")]
    TwoMirrors { registry: String, first: String, second: String },

    #[error("read the certificates of {option} from {path:?}")]
    Certificates { option: &'static str, path: PathBuf, source: FileError },

    #[error("{option} {text}: {problem}")]
    Subscription { option: &'static str, text: String, problem: String },

    #[error("set up TLS for {server}")]
    Tls { server: &'static str, source: Box<dyn Error + Send + Sync> },
}

impl ConfigError {
    pub(super) fn tls(server: &'static str, source: impl Error + Send + Sync + 'static) -> Self {
        Self::Tls { server, source: Box::new(source) }
    }
}
