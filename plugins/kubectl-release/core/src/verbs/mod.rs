//! One module per verb. Each `run` reads the cluster, derives [`facts`](crate::facts) and prints
//! them.

pub mod adopt;
pub mod approve;
mod decisions;
pub mod deploy;
pub mod history;
pub mod hold;
mod jobs;
pub mod leave;
mod mistaken;
pub mod owners;
pub mod record;
pub mod reject;
pub mod resume;
pub mod rollback;
pub mod start;
pub mod status;
pub mod version;
pub mod why;

mod approval;
mod automation;
pub mod change;
pub mod display;
mod freeze;
mod identity;
mod plan;
mod target;
mod unchanged;
