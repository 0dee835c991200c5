//! What `belay` needs as a process between Helm's pipes: streams, signals, errors and exit codes.

mod alert;
pub(super) mod error;
pub mod exit;
pub(super) mod input;
mod messages;
pub(super) mod output;
pub(super) mod reporter;
pub(super) mod watchdog;
