//! One module per verb. Each `run` reads the cluster, derives [`facts`](crate::facts) and prints
//! them.

pub mod adopt;
pub mod approve;
pub mod completion;
pub mod dashboard;
mod decisions;
pub mod deploy;
pub mod doctor;
pub mod history;
pub mod hold;
mod jobs;
pub mod leave;
mod mistaken;
pub mod names;
pub mod outdated;
pub mod owners;
pub mod record;
pub mod reject;
pub mod resume;
pub mod rollback;
pub mod status;
pub mod values;
pub mod version;
pub mod why;

mod approval;
mod automation;
mod change;
pub(crate) mod display;
mod freeze;
mod identity;
mod plan;
mod target;
mod unchanged;
