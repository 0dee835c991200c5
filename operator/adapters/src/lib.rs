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

mod body;
mod clock;
mod driver;
mod json_object;
mod retry_after;

pub mod argocd;
pub mod cluster;
pub mod credential_file;
pub mod egress;
pub mod forge;
pub mod notify;
pub mod registry;

pub use self::clock::Clock;
