//! Tests of the post-renderer as a library, without Helm or a cluster.

#[path = "../../../tests/fuzz/post-renderer/checks.rs"]
mod fuzzing;
mod golden;
mod properties;
mod stored;
