//! Errors of the test bed.

use std::{io, path::PathBuf, time::Duration};

use belay_components::ComponentError;
use thiserror::Error;

/// Why the test bed failed. Every message names the object and what to do.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TestbedError {
    #[error(transparent)]
    Component(#[from] ComponentError),
    #[error("could not {what} {}", path.display())]
    File { what: &'static str, path: PathBuf, source: io::Error },
    #[error("could not start {name} ({})", program.display())]
    Start { name: String, program: PathBuf, source: io::Error },
    /// A component ended before it was ready.
    #[error(
        "{name} ended while starting ({status}); its last words:\n{tail}\nlog: {}",
        log.display()
    )]
    Died {
        name: String,
        status: String,
        /// The end of its log.
        tail: String,
        log: PathBuf,
    },
    /// A component was not ready in time.
    #[error("{name} was not ready within {} s ({last}); log: {}", within.as_secs(), log.display())]
    NotReady {
        name: String,
        within: Duration,
        /// The result of the last readiness check.
        last: String,
        log: PathBuf,
    },
    #[error(
        "{name} cannot listen on 127.0.0.1:{port}, the port is in use: free it or ask for another"
    )]
    PortTaken { name: String, port: u16 },
    #[error("could not find a free loopback port")]
    NoPort(#[source] io::Error),
    #[error("could not make the certificate of {subject}")]
    Certificate { subject: String, source: rcgen::Error },
    #[error("could not make a client for {identity}")]
    Client { identity: String, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("could not {what}")]
    Api { what: String, source: Box<kube::Error> },
    #[error("etcd's call `{call}` failed")]
    Etcd { call: &'static str, source: Box<dyn std::error::Error + Send + Sync> },
    /// A tool that a test runs ended with an error.
    #[error("`{command}` failed ({status}):\n{stderr}")]
    Tool { command: String, status: String, stderr: String },
    /// A Deployment cannot be run as a host process.
    #[error("could not run Deployment {deployment} as a host process: {why}")]
    Host {
        /// Its namespace and name.
        deployment: String,
        /// The part that the test bed cannot imitate.
        why: String,
    },
    #[error("waited {} s for {what}; last seen: {last}", within.as_secs())]
    Timeout { what: String, within: Duration, last: String },
}

impl TestbedError {
    pub(crate) fn file(
        what: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::File { what, path, source }
    }

    pub(crate) fn api(what: impl Into<String>) -> impl FnOnce(kube::Error) -> Self {
        let what = what.into();
        move |source| Self::Api { what, source: Box::new(source) }
    }
}
