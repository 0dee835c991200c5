//! The programs behind `cargo xtask`: benchmarks, the demo, fuzzing, the kill soak, and the generators of the
//! reference and of recordings.

pub mod bench;
pub mod demo;
pub mod fuzz;
pub mod kills;
