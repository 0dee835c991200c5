//! The programs behind `cargo xtask`: benchmarks, the kill soak, and the generators of the
//! reference and of recordings.

pub mod bench;
pub mod kills;
pub mod reference;
