//! Changes single values in YAML, and leaves every other byte as it is.
//!
//! Helm accepts YAML that no library would write back unchanged, and people compare the result with
//! what they wrote. So this crate replaces byte ranges and never serializes a document. It does no
//! I/O.
//!
//! The post-renderer edits manifests: [`split`] cuts the input into documents as Helm does,
//! [`scan`] finds the workloads and the byte ranges of their fields, [`splice`] edits those bytes,
//! and [`verify`] checks the result with an independent parser. The kubectl plugin edits Helm's
//! values files with [`values`], which is built from the same parts.
//!
//! This crate is internal to Belay's programs. Its items may change in any version.

mod parallel;
pub mod scan;
pub mod splice;
pub mod split;
pub mod values;
pub mod verify;

/// The maximum size of the input, in bytes.
pub const MAX_INPUT: usize = 256 << 20;

/// How deeply the mappings and sequences of a document may be nested.
pub const MAX_NESTING: usize = 512;
