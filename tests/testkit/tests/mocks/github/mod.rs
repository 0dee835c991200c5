//! The scripted GitHub, asked over HTTP.

#![expect(clippy::unwrap_used, reason = "a helper of a test fails as the test does")]

mod apps;
mod command;
mod deployments;
mod support;
mod webhooks;
