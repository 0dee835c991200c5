//! The operator's figures: what a thousand targets cost at rest, and how quickly things move.

mod automation;
mod counts;
mod groups;
mod history;
mod moves;
mod pauses;
mod rest;
mod scene;

pub use self::{
    automation::automation_memory,
    groups::{groups_memory, groups_writes},
    moves::{fifty_at_once, publish_to_patched, pull_error_to_reverted, webhook_to_patched},
    pauses::{pause_adds, scaled_objects_memory},
    rest::{
        adoption_memory, other_polls, ready, rest_cpu, rest_memory, rest_writes, restart_cpu,
        restart_growth,
    },
};
