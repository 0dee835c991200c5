//! Tests of the suite's own helpers.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod crash_points;
mod normalize;
mod random;
mod recording;
mod report;
mod rules;
mod trim;
