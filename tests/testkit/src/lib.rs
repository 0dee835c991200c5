//! The test bed: real servers on loopback, a scripted kubelet and a scripted GitHub beside them,
//! faults on the wire, and object builders.
//!
//! etcd, the API server, its controllers, the scheduler, KEDA, Helm, kubectl and the registry are
//! real. Nodes and pods (see [`kubelet`]) and GitHub are scripted. Only [`cluster::real_node`] runs
//! containers. Elsewhere the real operator, installed by its chart, runs as a process of the host:
//! see [`operator`].

pub mod argo;
pub mod cloud;
pub mod cluster;
pub mod debian;
pub mod dev_cluster;
pub mod error;
pub mod fate;
pub mod fault;
pub mod github;
pub mod guard;
pub mod helms;
pub mod https;
pub mod keda;
pub mod kubelet;
pub mod logs;
pub mod metrics;
pub mod objects;
pub mod operator;
pub mod process;
pub mod programs;
pub mod proxy;
pub mod receiver;
pub mod registry;
pub mod scripted;
pub mod server;
pub mod states;
pub mod terminal;
pub mod tool;
pub mod wait;
pub mod webhook;

pub use crate::{cluster::Cluster, error::TestbedError};

/// Marks one of rstest's `#[values]` as too slow for its usual group. rstest copies the expression
/// into the test's name, which is where `cargo xtask test` looks.
pub const fn exhaustive<T>(value: T) -> T {
    value
}
