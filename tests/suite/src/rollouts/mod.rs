//! Rollouts of the real controllers, recorded once and replayed by tests.
//!
//! `cargo xtask record-rollouts` plays the [scenarios] on a real control plane and records every
//! event of the Deployment, its ReplicaSets and its pods. The tests feed the recordings to the
//! operator's verdict, and to the [predicates](traps::Naive) that other tools judge rollouts by. A
//! recording is only worth keeping while it shows where those are wrong.

pub mod log;
pub mod node;
pub mod objects;
pub mod recording;
pub mod replay;
pub mod scenarios;
pub mod stage;
pub mod traps;
pub mod trim;
