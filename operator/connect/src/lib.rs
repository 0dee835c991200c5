//! Reads files and reaches an API server as Helm and kubectl do, by the rules of client-go.
//!
//! [`resolve`] turns flags, variables, kubeconfigs and the pod around the program into an [`Endpoint`].
//! [`transport`] sends requests there. No error quotes a secret.
//!
//! This crate is the inside of Belay's programs. Its items may change in any version.

#![allow(missing_docs, reason = "not a public library")]

mod credentials;
pub mod dialect;
mod endpoint;
mod error;
pub mod file;
pub mod helm_record;
pub mod kubeconfig;
mod names;
mod overrides;
mod plugin;
mod pod;
mod proxy;
pub mod redact;
mod retry;
mod transport;
mod trust;

pub use self::{
    endpoint::{Endpoint, resolve},
    error::{ConfigError, error_chain},
    names::use_built_in_name_lookup,
    overrides::Overrides,
    proxy::{Proxy, ProxyError, matches_no_proxy},
    transport::{Transport, TransportOptions, transport},
    trust::Trust,
};

/// Environment variables by name.
pub type Environment = std::collections::BTreeMap<String, String>;

/// The variables of this process. Windows ignores the case of names, so there they are upper case.
pub fn environment() -> Environment {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let name = |name| if cfg!(windows) { text(name).to_ascii_uppercase() } else { text(name) };
    std::env::vars_os().map(|(key, value)| (name(key), text(value))).collect()
}

/// To Go's clients an empty value is one that is not set.
fn nonempty(value: Option<&String>) -> Option<&str> {
    value.map(String::as_str).filter(|text| !text.is_empty())
}
