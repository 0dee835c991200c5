//! Errors in reading live objects, worded so that the user can act on them.

use belay_connect::{ProxyError, error_chain};
use belay_render_rules::FetchError;
use http::StatusCode;

use crate::cluster::{Cluster, status::Status};

/// The configuration does not allow a connection to the cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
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
         {helms}; leave the option out, or give it to Helm too"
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

impl Cluster {
    /// `predicate` is the rest of a sentence whose subject is the API server.
    pub(super) fn failed(&self, predicate: &str) -> FetchError {
        FetchError::Failed(format!("{} {predicate}", self.server))
    }

    /// The error for a request that got no response. It includes all causes, because Helm shows the
    /// user nothing else.
    pub(super) fn unreachable(&self, error: &(dyn std::error::Error + 'static)) -> FetchError {
        let why = match ProxyError::within(error) {
            Some(proxy) => format!("{proxy}; {}", proxy.hint),
            None => error_chain(error),
        };
        self.failed(&format!(
            "cannot be reached: {why}; check the cluster; `--offline`, for `helm template` and \
             client dry runs, contacts none"
        ))
    }

    pub(super) fn invalid_response(&self, wanted: &str, why: &str) -> FetchError {
        self.failed(&format!("gave an answer that is not {wanted}: {why}"))
    }

    /// The error for a status other than 200 or 404. `rule` is the RBAC rule to suggest on a 403.
    pub(super) fn refused(&self, status: StatusCode, body: &[u8], rule: &str) -> FetchError {
        let message = Status::parse(body).message;
        match status.as_u16() {
            401 => self.failed(
                "did not authenticate the request (401); check the credentials of the kubeconfig",
            ),
            403 => FetchError::Forbidden(format!("{message} (403); the rule to add: {rule}")),
            code @ 300..=399 => self.failed(&format!(
                "redirects ({code}), which is not followed: is it an API server?"
            )),
            code => self.failed(&format!("answered {code}: {message}")),
        }
    }
}
