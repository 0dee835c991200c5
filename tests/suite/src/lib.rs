//! Support for the tests that run several parts against the real control plane.

pub mod crashes;
pub mod folders;
pub mod guard;
pub mod guide;
pub mod helms;
pub mod keda;
pub mod operator;
pub mod programs;
pub mod random;
pub mod rollouts;
pub mod scripted_registry;
pub mod states;
pub mod terminal;
