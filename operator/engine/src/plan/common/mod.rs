//! Steps that followed workloads and pipelines' targets have in common.

pub(super) mod analysis;
pub(super) mod apply_obstacle;
pub(super) mod cleanup;
pub(super) mod denial;
mod failed_write;
pub(super) mod objects;
