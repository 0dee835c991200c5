//! Notices a version whose image is older than the running one. That happens after a publisher has
//! changed its numbers, or if a tag such as `latest` is built from the main branch.

use jiff::{SignedDuration, Timestamp};

use crate::support::time;

/// Half a year. The margin is wide because a higher version can have the older image: a maintained
/// 1.x is often rebuilt after 2.0 was published.
const MAX_AGE_GAP: SignedDuration = SignedDuration::from_hours(183 * 24);
/// The margin for a running tag without a version, where only the dates show what is newer. It
/// allows for a pipeline that builds a release shortly before it builds `latest`.
const MAX_AGE_GAP_WITHOUT_VERSION: SignedDuration = SignedDuration::from_hours(24);
/// The start of 2013 as a Unix time, before any image was built. Reproducible builds claim 1970,
/// 1980 or 2000.
const FIRST_REAL_DATE: i64 = 1_356_998_400;

/// Whether an image can really have been built at the time that it claims.
pub fn is_plausible(built: Timestamp, now: Timestamp) -> bool {
    let tomorrow = time::after_signed(now, SignedDuration::from_hours(24));
    built.as_second() >= FIRST_REAL_DATE && built <= tomorrow
}

pub fn is_long_before(built: Timestamp, other: Timestamp) -> bool {
    time::between(built, other) > MAX_AGE_GAP
}

pub fn is_over_a_day_before(built: Timestamp, other: Timestamp) -> bool {
    time::between(built, other) > MAX_AGE_GAP_WITHOUT_VERSION
}
