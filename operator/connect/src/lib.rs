//! Reads files and reaches an API server as Helm and kubectl do, by the rules of client-go.
//!
//! [`resolve`] turns flags, variables, kubeconfigs and the pod around the program into an [`Endpoint`].
//! [`transport`] sends requests there. No error quotes a secret.
//!
//! This crate is the inside of Belay's programs. Its items may change in any version.

mod credentials;
pub mod dialect;
mod endpoint;
mod error;
pub mod file;
pub mod helm_record;
pub mod kubeconfig;
mod overrides;
mod plugin;
mod pod;
mod proxy;
pub mod redact;
mod retry;
mod transport;

pub use self::{
    endpoint::{Endpoint, resolve},
    error::{ConfigError, error_chain},
    overrides::Overrides,
    proxy::{Proxy, ProxyError},
    transport::{Transport, TransportOptions, transport},
};

/// Environment variables by name.
pub type Environment = std::collections::BTreeMap<String, String>;

/// The variables of this process.
pub fn environment() -> Environment {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
}

/// To Go's clients an empty value is one that is not set.
fn nonempty(value: Option<&String>) -> Option<&str> {
    value.map(String::as_str).filter(|text| !text.is_empty())
}
