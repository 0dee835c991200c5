//! Reads files and connects to an API server as Helm and kubectl do, following client-go's rules.
//!
//! [`resolve`] turns flags, environment variables, kubeconfigs and the in-cluster configuration
//! into an [`Endpoint`]. [`build_transport`] makes the service that sends requests to it. No error
//! quotes a secret.
//!
//! This crate is internal to Belay's programs. Its items may change in any version.

pub mod build;
mod client_certificate;
mod credentials;
pub mod dialect;
pub mod duration;
mod endpoint;
mod error;
pub mod file;
pub mod helm_record;
pub mod kubeconfig;
mod name_lookup;
pub mod nesting;
mod no_proxy;
pub mod not_found;
mod overrides;
mod plugin;
mod pod;
mod proxy;
pub mod redact;
mod renewal;
mod retry;
mod route;
mod transport;
mod trust;
mod uri;

pub use self::{
    endpoint::{Endpoint, resolve},
    error::{ConfigError, error_chain},
    name_lookup::use_built_in_name_lookup,
    no_proxy::matches_no_proxy,
    overrides::Overrides,
    plugin::find_by_pathext,
    proxy::{Proxy, ProxyError},
    transport::{Transport, TransportOptions, build_transport},
    trust::{CertificateVerifier, is_unknown_authority},
};

/// Environment variables by name.
pub type Environment = std::collections::BTreeMap<String, String>;

/// Returns this process's environment. Names are upper-cased on Windows, which ignores their case.
pub fn read_environment() -> Environment {
    let mut environment = Environment::new();
    for (name, value) in std::env::vars_os() {
        let mut name = name.to_string_lossy().into_owned();
        if cfg!(windows) {
            name.make_ascii_uppercase();
        }
        environment.insert(name, value.to_string_lossy().into_owned());
    }
    environment
}

/// Returns an environment variable, unless it is unset or empty.
fn variable<'e>(environment: &'e Environment, name: &str) -> Option<&'e str> {
    nonempty(environment.get(name))
}

/// Treats an empty value as unset, as client-go does.
fn nonempty(value: Option<&String>) -> Option<&str> {
    value.map(String::as_str).filter(|text| !text.is_empty())
}
