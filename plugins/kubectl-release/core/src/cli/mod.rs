//! The flags that several verbs share.

pub mod change;
pub mod cluster;
pub mod global;
pub mod output;
