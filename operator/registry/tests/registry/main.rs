//! Tests the operator's registry client against mocks, for behaviour that a real registry cannot
//! produce on demand.

#![expect(
    clippy::unwrap_used,
    reason = "helpers fail the test they are called from, like the tests themselves"
)]

mod answers;
mod busy;
mod digests;
mod fake;
mod handshake;
mod hosts;
mod lists;
mod own;
mod platforms;
mod quirks;
mod tls;
