//! Field ownership as the real API server keeps it: each way in which a field changes hands.
//! Every apply on the way is predicted first and
//! compared with the server's own answer.

#![expect(clippy::needless_pass_by_value, reason = "json! literals read better without a &")]

mod containers;
mod scene;
mod sharing;
mod takeover;
mod tracking;
