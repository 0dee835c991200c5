//! Tests of the suite's own helpers. In `src`, they would make cargo compile the library twice.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod crash_points;
mod normalize;
mod random;
mod recording;
mod report;
mod rules;
mod trim;
