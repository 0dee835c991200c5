//! What `belay` needs as a process between Helm's pipes: its streams, signals and exit codes.

mod alert;
pub mod exit;
pub(super) mod guard;
pub(super) mod input;
pub(super) mod output;
pub(super) mod reporter;
