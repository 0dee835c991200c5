//! The programs behind `cargo xtask`: benchmarks, the demo, fuzzing, the kill soak, and the generators of the
//! reference and of recordings.

#![allow(missing_docs, reason = "not a public library")]

pub mod bench;
pub mod demo;
pub mod fuzz;
pub mod kills;
