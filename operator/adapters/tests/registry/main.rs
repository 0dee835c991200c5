//! Tests the operator's registry client against a real registry, and against mocks for behaviour
//! that a real one cannot produce on demand.

#![expect(
    clippy::unwrap_used,
    reason = "helpers fail the test they are called from, like the tests themselves"
)]

mod answers;
mod digests;
mod fake;
mod handshake;
mod hosts;
mod lists;
mod own;
mod platforms;
mod quirks;
mod real;
mod tls;
