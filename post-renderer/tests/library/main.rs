//! Tests of the post-renderer as a library, without Helm or a cluster.

mod golden;
mod properties;
mod stored;
