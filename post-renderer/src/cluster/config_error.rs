//! Why the configuration allows no connection, worded so that the user can act on it.

/// The configuration does not allow a connection to the cluster.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Neither the options, a kubeconfig nor the in-cluster configuration give a server.
    #[error("{0}{hint}", hint = hint(.0))]
    Resolve(belay_connect::ConfigError),
    #[error(
        "use the API server {server}: --expect-server allows {expected} only; nothing was asked of \
         it"
    )]
    UnexpectedServer { server: String, expected: String },
    /// One of belay's options points to a different server or namespace than Helm's default.
    #[error(
        "use {setting} {ours}: Helm, which has no such option on its command line, applies to \
         {helms}"
    )]
    DiffersFromHelm {
        /// "the API server" or "the namespace".
        setting: &'static str,
        ours: String,
        helms: String,
    },
    #[error("prepare the connection to {server}")]
    Client {
        server: String,
        #[source]
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
}

fn hint(error: &belay_connect::ConfigError) -> &'static str {
    match error {
        belay_connect::ConfigError::NoCluster => {
            "; add `--kubeconfig FILE`, or `--offline` to contact no cluster"
        }
        belay_connect::ConfigError::NoCurrentContext => "; add `--kube-context NAME`",
        _ => "",
    }
}
