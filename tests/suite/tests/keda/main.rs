//! How the real KEDA and the real HPA controller pause and resume, which the operator's pause
//! relies on. The operator itself does not run here.
//!
//! These tests are in the group `exhaustive`, except for the one that starts with `needs_keda`.

mod down;
mod load;
mod orders;
mod scene;
mod sharing;
mod values;
