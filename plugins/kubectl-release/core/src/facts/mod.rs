//! Derives what the verbs show from what was read. Nothing here does I/O, and the time is an
//! argument.

pub mod age;
pub mod arrival;
pub mod automation;
pub mod autoscaler;
pub mod chain;
pub mod changes;
pub mod chart_values;
pub mod diagnosis;
pub mod digest;
pub mod explanation;
pub mod failed_mount;
pub mod helm;
pub mod history;
pub mod keel;
pub mod last_lines;
pub mod left_behind;
pub mod live;
pub mod obstacle;
pub mod pause;
pub mod pipeline;
pub mod plan;
pub mod pod_findings;
pub mod pods;
pub mod policy_refusal;
pub mod serving;
pub mod setup;
pub mod short_tag;
pub mod skipped_hook;
pub mod snapshot;
pub mod state;
pub mod stopped_helm;
pub mod summary;
pub mod timeline;
pub mod undone;
pub mod version;

#[cfg(test)]
pub(crate) mod scene;
