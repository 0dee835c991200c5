//! Tests the `belay-operator` binary: startup, endpoints and shutdown.

#![expect(
    clippy::unwrap_used,
    reason = "helpers fail the test they are called from, like the tests themselves"
)]

mod replay;
mod run;
