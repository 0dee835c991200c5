//! Clients of the servers that Belay talks to: GitHub ([`forge`]), image registries ([`registry`]),
//! Argo CD ([`argocd`]), chat webhooks (`notify`) and the API server ([`cluster`]).
//!
//! Adapters do I/O and make no decisions. Each call takes all its inputs as arguments, and returns
//! a result or the reason why the result is unknown. An unreachable server is never reported as an
//! empty one.
//!
//! Credentials never appear in `Debug` or `Display` output, or in errors.
//!
//! This crate is internal. Its items may change in any version.

mod driver;

pub mod argocd;
pub mod cluster;
pub mod forge;
pub mod notify;

use belay_registry::support::{body, json_object, retry_after};
pub use belay_registry::{
    self as registry,
    support::{credential_file, egress},
};
