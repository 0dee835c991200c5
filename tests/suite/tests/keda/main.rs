//! What Belay assumes of the real KEDA and the real HPA controller. The operator does not run here,
//! so a failure means that one of them has changed. The tests in `pause` run all three together.
//!
//! These tests are in the group `exhaustive`, except for the one that starts with `needs_keda`.

mod load;
mod orders;
mod scene;
mod values;
