//! Speaks to the servers that Belay asks: GitHub ([`forge`]), image registries ([`registry`]),
//! Argo CD ([`argocd`]) and the API server ([`cluster`]).
//!
//! Adapters do the input and output and decide nothing: each call has everything it depends on as
//! an argument, and says what was found or why that is not known. A server that cannot be asked is
//! never told as one that has nothing.
//!
//! Credentials are in no `Debug`, no `Display` and no error.
//!
//! This crate is the inside of a program. Its items may change in any version.

#![allow(missing_docs, reason = "not a public library")]

mod body;
mod clock;
mod object;
mod retry_after;

pub mod argocd;
pub mod cluster;
pub mod credential_file;
pub mod egress;
pub mod forge;
pub mod registry;

pub use self::clock::Clock;
