//! Errors in the operator's configuration.

use std::{net::SocketAddr, path::PathBuf};

/// Options contradict each other, or name files that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Argo CD's token would be sent without TLS.
    #[error("--argocd-url has no TLS: use https, or name it in --allow-host as http://HOST:PORT")]
    PlainArgoCd,
    /// The proxy's address cannot be used.
    #[error(
        "--proxy: expected http://HOST:PORT or https://HOST:PORT; a user and password belong in --proxy-credentials-file"
    )]
    ProxyUrl,
    /// Its credentials cannot be used.
    #[error("read --proxy-credentials-file: {0}")]
    ProxyLogin(String),
    /// No registry could be asked.
    #[error(
        "--proxy: only named registries are asked through a proxy; name them with --allow-registry"
    )]
    ProxyWithoutHosts,
    /// The debug pages would be open to the network.
    #[error(
        "--admin-bind {bind}: the debug pages would be open to everybody who reaches it; \
         use a loopback address, or give --admin-token-file"
    )]
    OpenAdmin {
        /// The address.
        bind: SocketAddr,
    },
    /// Two servers cannot share an address.
    #[error("--admin-bind {bind}: --health-bind is the same; use another port")]
    SameBind {
        /// The address.
        bind: SocketAddr,
    },
    /// The manager to take over from is our own.
    #[error(
        "--migrate-from-field-manager {manager}: --field-manager is the same; \
         leave one of them out"
    )]
    MigratesFromItself {
        /// The manager.
        manager: String,
    },
    /// GitHub's token would be sent without TLS.
    #[error(
        "--github-url {url}: it would be asked without TLS; \
         use https, or name it with --allow-host http://HOST:PORT"
    )]
    PlainForge {
        /// The base.
        url: String,
    },
    /// One registry with two mirrors.
    #[error("--registry-mirror {registry}={second}: {first} is its mirror already; choose one")]
    TwoMirrors {
        /// The registry.
        registry: String,
        /// The mirror that was named first.
        first: String,
        /// The other one.
        second: String,
    },
    /// A file of certificates cannot be read.
    #[error("read the certificates of {option} from {path:?}")]
    Certificates {
        /// The option.
        option: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The file has no certificate.
    #[error("read the certificates of {option} from {path:?}: expected PEM blocks CERTIFICATE")]
    NoCertificate {
        /// The option.
        option: &'static str,
        /// The file.
        path: PathBuf,
    },
    /// TLS cannot be set up.
    #[error("set up TLS for {what}")]
    Tls {
        /// For whom.
        what: &'static str,
        /// Why.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}
