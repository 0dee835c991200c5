//! The programs behind `cargo xtask`: benchmarks, fuzzing, the kill soak, and the generators of the
//! reference and of recordings.

pub mod bench;
pub mod fuzz;
pub mod kills;
pub mod reference;
