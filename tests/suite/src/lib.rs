//! Support for the tests that run several parts against the real control plane.

pub mod crashes;
pub mod folders;
pub mod guide;
pub mod keda;
pub mod operator;
pub mod random;
pub mod rollouts;
pub mod scripted_registry;

pub use belay_testkit::{guard, helms, programs, states, terminal};
