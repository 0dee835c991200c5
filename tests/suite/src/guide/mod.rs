//! Runs the commands of the guide's pages with the real programs, and compares their output.

pub mod bed;
mod chat;
mod desk;
pub mod manual;
pub mod page;
mod repeat;
pub mod session;
mod shell;
pub mod shown;
pub mod workflow;

/// The pages that the `smoke` tests run. Together they show each main feature.
pub const SMOKE: [&str; 6] = ["applications", "follow", "helm", "incident", "outdated", "staging"];
