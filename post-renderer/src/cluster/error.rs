//! What can go wrong on the way to a live object, in words that a person can act on.

use belay_connect::{ProxyError, error_chain};
use belay_engine::post_render::Unread;
use http::StatusCode;

use crate::cluster::{Cluster, status::Status};

/// A cluster that cannot be reached because of how it is configured.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// Options, kubeconfigs and the pod lead to no server.
    #[error("{0}{hint}", hint = hint(.0))]
    Resolve(belay_connect::ConfigError),
    /// The API server is not the one that `--expect-server` names.
    #[error(
        "use the API server {server}: --expect-server allows {expected} only; nothing was asked of \
         it"
    )]
    UnexpectedServer {
        /// The server.
        server: String,
        /// The expected one.
        expected: String,
    },
    /// An option of belay's leads to another server than Helm's defaults.
    #[error(
        "use {what} {ours}: Helm, which has no such option on its command line, applies to \
         {helms}; leave the option out, or give it to Helm too"
    )]
    Elsewhere {
        /// What differs: the API server, the namespace.
        what: &'static str,
        /// Ours.
        ours: String,
        /// Helm's.
        helms: String,
    },
    /// The client cannot be made of the configuration.
    #[error("prepare the connection to {server}")]
    Client {
        /// The server.
        server: String,
        /// Why not.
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
    pub(super) fn failed(&self, what: &str) -> Unread {
        Unread::Failed(format!("{} {what}", self.server))
    }

    /// No answer. It names the whole chain of causes: a reader of Helm's output sees no other.
    pub(super) fn unreachable(&self, error: &(dyn std::error::Error + 'static)) -> Unread {
        let why = ProxyError::within(error)
            .map_or_else(|| error_chain(error), |proxy| format!("{proxy}; {}", proxy.hint));
        self.failed(&format!(
            "cannot be reached: {why}; check the cluster; `--offline`, for `helm template` and \
             client dry runs, contacts none"
        ))
    }

    pub(super) fn garbage(&self, wanted: &str, why: &str) -> Unread {
        self.failed(&format!("gave an answer that is not {wanted}: {why}"))
    }

    /// What a status other than 200 and 404 means; `rule` is the RBAC rule to add.
    pub(super) fn refused(&self, status: StatusCode, body: &[u8], rule: &str) -> Unread {
        let message = Status::of(body).message;
        match status.as_u16() {
            401 => {
                self.failed("does not know who asks (401); check the credentials of the kubeconfig")
            }
            403 => Unread::Forbidden(format!("{message} (403); the rule to add: {rule}")),
            code @ 300..=399 => self.failed(&format!(
                "redirects ({code}), which is not followed: is it an API server?"
            )),
            code => self.failed(&format!("answered {code}: {message}")),
        }
    }
}
