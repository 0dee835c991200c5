//! Field ownership on the real API server: each way in which a field changes its owner. Every apply
//! is predicted first, and the prediction is compared with the server's response.

#![expect(clippy::needless_pass_by_value, reason = "json! literals read better without a &")]

mod containers;
mod scene;
mod sharing;
mod takeover;
mod tracking;
