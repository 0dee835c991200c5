//! Tests the operator's GitHub client against the mock GitHub.

#![expect(
    clippy::unwrap_used,
    reason = "helpers fail the test they are called from, like the tests themselves"
)]

mod app;
mod client;
mod costs;
mod hostile;
mod installations;
mod limits;
mod poller;
mod repositories;
mod support;
mod tokens;
