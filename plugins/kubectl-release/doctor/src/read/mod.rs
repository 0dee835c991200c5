//! The reads that only `doctor` makes.

pub(crate) mod helm_release;
