//! Tests the `belay-operator` binary: its commands, startup, endpoints and shutdown.

#![expect(
    clippy::unwrap_used,
    reason = "helpers fail the test they are called from, like the tests themselves"
)]

mod admin;
mod explain;
mod replay;
mod run;
