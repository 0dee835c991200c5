//! Reads files and reaches an API server as Helm and kubectl do.
//!
//! This crate is the inside of Belay's programs. Its items may change in any version.

pub mod file;
