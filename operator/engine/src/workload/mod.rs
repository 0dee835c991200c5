//! The workload model that the operator, the plugin and the post-renderer share.

mod kind;

pub use self::kind::{UnknownKind, WorkloadKind};
